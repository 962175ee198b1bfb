package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	leaderInterval = 100 * time.Millisecond
	readBytes      = 256 << 10
)

// sealsOf returns the part that has the digest of block n at offset n+1.
func sealsOf(id geo.CommitLog) geo.CommitLog {
	id.Log += "_SEALS"
	return id
}

// sealWhileLeading runs geomq's sealer whenever this broker leads the part, until ctx is cancelled.
func (b *broker) sealWhileLeading(ctx context.Context) {
	for sys.Poll(ctx, leaderInterval, func() bool { return b.engine.Leads(b.id) }) && ctx.Err() == nil {
		leading, cancel := context.WithCancel(ctx)
		go func() {
			sys.Poll(leading, leaderInterval, func() bool { return !b.engine.Leads(b.id) })
			cancel()
		}()
		sealer := mirror.Sealer{ID: b.id, Log: sealedLog{broker: b}, Logger: b.log}
		_ = sealer.Run(leading) // it returns nil
	}
}

// sealedLog implements the methods of mirror.OriginLog that a Sealer calls for a log that loses no entries.
type sealedLog struct {
	mirror.OriginLog
	*broker
}

func (l sealedLog) Extent(context.Context) (geo.Extent, error) {
	store, err := l.engine.Open(l.id)
	if err != nil {
		return geo.Extent{}, err
	}
	extent := store.Extent()
	return geo.Extent{First: extent.First, Last: extent.Last}, nil
}

func (l sealedLog) Read(_ context.Context, from geo.Offset) (mirror.Reader, error) {
	store, err := l.engine.Open(l.id)
	return &reader{store: store, next: from}, err
}

func (l sealedLog) Unsealed(ctx context.Context) (geo.Block, error) {
	state, err := l.engine.State(ctx, sealsOf(l.id))
	return geo.Block(state.Extent.Last), err
}

func (l sealedLog) PutSeal(ctx context.Context, seal geo.Seal) error {
	e := entry.Entry{Offset: geo.Offset(seal.Block) + 1, Time: time.Now().UnixNano(), Subject: []byte("seal"), Body: seal.Digest[:]}
	return l.engine.Do(ctx, engine.Request{Part: sealsOf(l.id), IfNext: e.Offset, Append: []entry.Entry{e}})
}

func (sealedLog) DropSeals(context.Context, geo.Offset) error { return nil }

func (l sealedLog) Deletions(context.Context, uint64) ([]geo.Deletion, error) { return nil, nil }

// reader implements mirror.Reader for entries that are already stored.
type reader struct {
	store part.Store
	next  geo.Offset
	batch part.Batch
}

func (r *reader) Next(context.Context) ([]entry.Entry, error) {
	err := r.store.ReadBatch(r.next, readBytes, &r.batch)
	entries := r.batch.Entries
	if err != nil || len(entries) == 0 {
		return nil, errors.Join(fmt.Errorf("no entry at offset %d", r.next), err)
	}
	r.next = entries[len(entries)-1].Offset + 1
	return entries, nil
}

func (*reader) Close() error { return nil }
