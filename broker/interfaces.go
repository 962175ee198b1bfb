package broker

import (
	"context"
	"iter"

	"geomq/broker/log/storage"
	"geomq/geo"
	"geomq/geo/entry"
)

// Package logstore, and package storage or cluster, each implement the interfaces in this file, and document their methods.

// Appender writes a replica or a fenced origin.
type Appender interface {
	Append(ctx context.Context, entries []entry.Entry) error
	Skip(ctx context.Context, through geo.Offset) error
	Settle(ctx context.Context) error
	Applied() geo.Offset
	Done() <-chan struct{}
	Err() error
	Close() error
}

// Journal has geomq's own records, at most one for each key.
type Journal interface {
	Name() string
	MaxData() int
	Put(ctx context.Context, key string, data []byte) (seq uint64, err error)
	PutAll(ctx context.Context, records iter.Seq2[string, []byte], taken func(existing storage.Record, data []byte) error) error
	Append(ctx context.Context, after uint64, key string, data []byte) (seq uint64, err error)
	Last(ctx context.Context) (uint64, error)
	RecordOf(ctx context.Context, key string) (storage.Record, bool, error)
	Each(ctx context.Context, from uint64, each func(storage.Record) error) error
	Delete(ctx context.Context, seq uint64) error
	DeleteAll(ctx context.Context, seqs []uint64) error
}

type sealLog interface {
	PutSeal(ctx context.Context, seal geo.Seal) error
	Seals(ctx context.Context, first, last geo.Block) ([]geo.Seal, error)
	SealedTo(ctx context.Context) (block geo.Block, ok bool, err error)
	DropSeals(ctx context.Context, last geo.Offset) error
	TrimSeals(ctx context.Context, first geo.Offset) error
}

type placementLog interface {
	Home() string
	Move(ctx context.Context, to string) error
	MoveCopy(ctx context.Context, from, to string) error
	KeepCopies(ctx context.Context, copies int) error
	RenewCopies(ctx context.Context) error
}

type holeLog interface {
	DeleteEntries(ctx context.Context, offsets []geo.Offset) error
	Missing(ctx context.Context, r geo.Range) (geo.Ranges, error)
	RemoveFillers(ctx context.Context) error
	RemoveStrays(ctx context.Context, among geo.Ranges) error
}

// orNil returns a result as an interface, which is nil after an error.
func orNil[I any](result I, err error) (I, error) {
	if err != nil {
		var none I
		return none, err
	}
	return result, nil
}
