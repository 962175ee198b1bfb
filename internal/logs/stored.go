package logs

import (
	"context"
	"errors"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/mirror"
)

// Stored is a CommitLog together with the records that this cluster stores for it.
type Stored struct {
	*broker.CommitLog
	Store *Store
}

// Extent implements mirror.HeldLog. It also updates the log's Tail.
func (l Stored) Extent(ctx context.Context) (geo.Extent, error) {
	asked := time.Now()
	extent, err := l.CommitLog.Extent(ctx)
	if tail := l.Store.Tails.TailOf(l.ID()); err == nil && tail != nil {
		tail.Observe(extent, asked)
	}
	return extent, err
}

func (l Stored) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	return l.Replay(ctx, from, l.Store.Window)
}

func (l Stored) Unsealed(ctx context.Context) (geo.Block, error) {
	newest, ok, err := l.SealedTo(ctx)
	if err != nil || !ok {
		return 0, err
	}
	return newest + 1, nil
}

func (l Stored) PutSeal(ctx context.Context, seal geo.Seal) error {
	return Translate(l.CommitLog.PutSeal(ctx, seal))
}

// Deletions implements mirror.HeldLog.
func (l Stored) Deletions(ctx context.Context, after uint64) ([]geo.Deletion, error) {
	return l.Store.Records.Deletions.After(ctx, l.ID(), after)
}

// RecordDeletions numbers the planned deletions and records them.
func (l Stored) RecordDeletions(ctx context.Context, planned []geo.Deletion, reason string, done func(uint64)) error {
	last, err := l.Store.Records.Deletions.Last(ctx, l.ID())
	if err != nil {
		return err
	}
	now := time.Now().UnixNano()
	for i := range planned {
		planned[i].Number, planned[i].At, planned[i].Reason = last+uint64(i)+1, now, reason
		if err := l.Store.Records.Deletions.Record(ctx, l.ID(), planned[i]); err != nil {
			return err
		}
		done(uint64(i) + 1)
	}
	return nil
}

// Retire implements mirror.Replica. Fillers of an interrupted session may have arrived after this one started. They are
// not entries, so they are removed first.
func (l Stored) Retire(ctx context.Context, r geo.Range, reason string) error {
	if err := l.RemoveFillers(ctx); err != nil {
		return err
	}
	present, err := l.Present(ctx, r)
	if err == nil {
		err = l.RemoveStrays(ctx, present)
	}
	if err != nil || len(present) == 0 {
		return err
	}
	if _, _, bucket := l.ID().Log.Bucket(); bucket && l.ID().Origin != l.Store.Records.region {
		return l.discard(ctx, r, reason)
	}
	return l.Store.Records.retire(ctx, l, r, reason)
}

// errRefetch ends the session of a link whose replica was discarded. The next session creates it again.
var errRefetch = errors.New("the replica of the bucket's log was truncated, and is fetched again")

// discard keeps the entries in r in the ledger, and removes the replica of a bucket's log. Deleting only those
// entries is not enough: they have displaced older revisions of their keys, which are current again.
func (l Stored) discard(ctx context.Context, r geo.Range, reason string) error {
	if _, err := l.Store.Records.copyToLedger(ctx, l, r, reason); err != nil {
		return err
	}
	if err := l.Store.Broker.Remove(ctx, l.ID()); err != nil {
		return err
	}
	return errRefetch
}

// SetEpochs implements mirror.Replica. The entries are flushed before the table is written, because a table that
// outlived entries of its epochs would name offsets that are written again.
func (l Stored) SetEpochs(ctx context.Context, epochs geo.Epochs) error {
	if err := l.Flush(ctx); err != nil {
		return err
	}
	return l.CommitLog.SetEpochs(ctx, epochs)
}

// Delete implements mirror.Replica. The entries are removed before the deletion is recorded, so a record implies that
// they are gone.
func (l Stored) Delete(ctx context.Context, d geo.Deletion) error {
	if err := l.DeleteEntries(ctx, d.Offsets); err != nil {
		return err
	}
	return l.Store.Records.Deletions.Record(ctx, l.ID(), d)
}

func (l Stored) Append(ctx context.Context, last geo.Offset, applied func(geo.Offset)) (mirror.Appender, error) {
	a, err := l.Appender(ctx, broker.AppendConfig{Last: last, Window: l.Store.Window, OnApplied: applied})
	if err != nil {
		return nil, Translate(err)
	}
	return appender{a}, nil
}

// appender translates the errors of a broker's Appender.
type appender struct{ *broker.Appender }

func (a appender) Err() error { return Translate(a.Appender.Err()) }
