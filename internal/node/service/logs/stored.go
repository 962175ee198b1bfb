package logs

import (
	"cmp"
	"context"
	"errors"
	"time"

	"geomq/broker"
	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/mirror"
)

// Stored is a CommitLog together with the records that this cluster stores for it.
type Stored struct {
	*broker.CommitLog
	Store   *Store
	checked bool // see Checked
}

// Extent implements mirror.HeldLog. It also updates the log's Tail.
func (s Stored) Extent(ctx context.Context) (geo.Extent, error) {
	asked := time.Now()
	extent, err := s.CommitLog.Extent(ctx)
	if tail := s.Store.Tails.TailOf(s.ID()); err == nil && tail != nil {
		tail.Observe(extent, asked)
	}
	return extent, err
}

// Checked returns the log for a reader that delivers or derives messages. Its Read, and Entries, return a *part.DamageError at an
// entry that is missing or corrupt without a recorded reason, instead of passing it.
func (s Stored) Checked() Stored {
	s.checked = true
	return s
}

var _ mirror.ChunkReader = (*logreader.Reader)(nil)

// Read implements mirror.HeldLog.
func (s Stored) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	return s.OpenReader(ctx, from, s.Store.Window)
}

// OpenReader is like Read, but limits the reader's memory to window bytes.
func (s Stored) OpenReader(ctx context.Context, from geo.Offset, window int) (*logreader.Reader, error) {
	reader, err := s.CommitLog.Read(ctx, from, window)
	switch {
	case err != nil:
	case s.checked:
		reader.StopAtDamage(holeReasons{s})
	case s.ID().Control():
		reader.StopAtDamage(controlReasons{holeReasons{s}})
	}
	return reader, err
}

func (s Stored) Unsealed(ctx context.Context) (geo.Block, error) {
	newest, ok, err := s.SealedTo(ctx)
	if err != nil || !ok {
		return 0, err
	}
	return newest + 1, nil
}

func (s Stored) PutSeal(ctx context.Context, seal geo.Seal) error {
	return Translate(s.CommitLog.PutSeal(ctx, seal))
}

// Deletions implements mirror.HeldLog.
func (s Stored) Deletions(ctx context.Context, after uint64) ([]geo.Deletion, error) {
	return s.Store.Records.Deletions.After(ctx, s.ID(), after)
}

// Provisional implements mirror.ProvisionalHolder.
func (s Stored) Provisional(ctx context.Context) ([]geo.Deletion, error) {
	return s.Store.ProvisionalOf(ctx, s.ID())
}

// RecordDeletions numbers the planned deletions and records them.
func (s Stored) RecordDeletions(ctx context.Context, planned []geo.Deletion, reason string, done func(uint64)) error {
	last, err := s.Store.Records.Deletions.Last(ctx, s.ID())
	if err != nil {
		return err
	}
	now := time.Now().UnixNano()
	for i := range planned {
		planned[i].Number = last + uint64(i) + 1
		planned[i].At = now
		planned[i].Reason = cmp.Or(planned[i].Reason, reason)
		if err := s.Store.Records.Deletions.Record(ctx, s.ID(), planned[i]); err != nil {
			return err
		}
		done(uint64(i) + 1)
	}
	return nil
}

// Retire implements mirror.Replica.
func (s Stored) Retire(ctx context.Context, r geo.Range, reason string) error {
	present, err := s.Present(ctx, r)
	if err != nil || len(present) == 0 {
		return err
	}
	if _, _, bucket := s.ID().Log.Bucket(); bucket && s.ID().Origin != s.Store.Records.region {
		return s.discard(ctx, r, reason)
	}
	return s.Store.Records.retire(ctx, s, r, reason)
}

// errRefetch ends the session of a link whose replica was discarded. The next session creates it again.
var errRefetch = errors.New("the replica of the bucket's log was truncated, and is fetched again")

// discard keeps the entries in r in the ledger, and removes the replica of a bucket's log. Deleting only those
// entries is not enough: they have displaced older revisions of their keys, which are current again.
func (s Stored) discard(ctx context.Context, r geo.Range, reason string) error {
	if _, err := s.Store.Records.copyToLedger(ctx, s, r, reason); err != nil {
		return err
	}
	if err := s.Store.Broker.Remove(ctx, s.ID()); err != nil {
		return err
	}
	return errRefetch
}

// SetEpochs implements mirror.Replica. The entries are flushed before the table is written, because a table that
// outlived entries of its epochs would name offsets that are written again.
func (s Stored) SetEpochs(ctx context.Context, epochs geo.Epochs) error {
	if err := s.Flush(ctx); err != nil {
		return err
	}
	return s.CommitLog.SetEpochs(ctx, epochs)
}

// Delete implements mirror.Replica. The entries are removed before the deletion is recorded, so a record implies that
// they are gone.
func (s Stored) Delete(ctx context.Context, d geo.Deletion) error {
	s.Store.deleting.RLock()
	defer s.Store.deleting.RUnlock()
	if err := s.DeleteEntries(ctx, d.Offsets); err != nil {
		return err
	}
	return s.AdoptDeletion(ctx, d)
}

func (s Stored) Append(ctx context.Context, last geo.Offset, applied func(geo.Offset)) (mirror.Appender, error) {
	a, err := s.Appender(ctx, logstore.AppenderConfig{Last: last, OnApplied: applied})
	if err != nil {
		return nil, Translate(err)
	}
	return appender{a}, nil
}

// appender translates the errors of a broker's Appender.
type appender struct{ *logstore.Appender }

func (a appender) Err() error { return Translate(a.Appender.Err()) }

var _ mirror.WriteNotifier = Stored{}
