package logs

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/service/ledger"
)

// LedgerStream is the ledger's stream name in a backup.
var LedgerStream = logstore.JournalStream(ledgerJournal)

// These parts store the journals.
var (
	DeletionsPart = logstore.JournalPart(deletionsJournal)
	LedgerPart    = logstore.JournalPart(ledgerJournal)
	QueuesPart    = logstore.JournalPart(queuesJournal)
)

const (
	deletionsJournal = "DELETIONS"
	ledgerJournal    = "LEDGER"
	queuesJournal    = "QUEUES"
	// countInterval is how long ledger counts are cached, since counting reads the whole ledger.
	countInterval = 10 * time.Second
)

// Records are the journals that a cluster stores beside its logs.
type Records struct {
	region      geo.Region
	Deletions   *DeletionJournal
	Provisional *ProvisionalDeletions
	Ledger      *ledger.Ledger
	Counts      counts
	// closedThrough is a sequence of the ledger's journal up to which no record is open.
	closedThrough atomic.Uint64
	// Generations records the queue layouts of the logs.
	Generations *logstore.Journal
	// Added is called after entries were added to the ledger.
	Added func(log geo.CommitLog, r geo.Range, entries int, reason string)
}

// OpenRecords opens the journals, creating them if necessary.
func OpenRecords(ctx context.Context, b *broker.Broker, region geo.Region, replicas int) (*Records, error) {
	open := func(name string) (*logstore.Journal, error) {
		return b.OpenJournal(ctx, name)
	}
	deleted, err := open(deletionsJournal)
	if err != nil {
		return nil, err
	}
	lost, err := open(ledgerJournal)
	if err != nil {
		return nil, err
	}
	spread, err := open(queuesJournal)
	if err != nil {
		return nil, err
	}
	r := &Records{
		region: region, Deletions: NewDeletionJournal(deleted, replicas > 1), Generations: spread,
		Ledger: ledger.New(ledgerStore{lost}),
	}
	r.Provisional = NewProvisionalDeletions(r.Deletions)
	r.Counts.journal = lost
	return r, nil
}

// OpenLedger opens only the ledger, for a broker on which no node runs.
func OpenLedger(ctx context.Context, b *broker.Broker, replicas int) (*ledger.Ledger, error) {
	journal, err := b.OpenJournal(ctx, ledgerJournal)
	if err != nil {
		return nil, err
	}
	return ledger.New(ledgerStore{journal}), nil
}

// AnyOpen reports whether the ledger may have an open record. While it has none and does not grow, this costs one request.
func (r *Records) AnyOpen(ctx context.Context) (bool, error) {
	last, err := r.Counts.journal.Last(ctx)
	if err != nil || last == r.closedThrough.Load() {
		return false, err
	}
	open, err := r.Ledger.List(ctx, ledger.Filter{Pending: true, Limit: 1})
	if len(open) > 0 || errors.Is(err, ledger.ErrRecord) {
		return true, nil
	}
	if err == nil {
		r.closedThrough.Store(last)
	}
	return false, err
}

// ledgerStore stores a ledger in a journal.
type ledgerStore struct{ journal *logstore.Journal }

func (s ledgerStore) PutAll(ctx context.Context, all iter.Seq2[string, []byte], taken func(ledger.Stored, []byte) error) error {
	return s.journal.PutAll(ctx, all, func(present logstore.Record, data []byte) error { return taken(stored(present), data) })
}

func (s ledgerStore) RecordOf(ctx context.Context, key string) (ledger.Stored, bool, error) {
	r, ok, err := s.journal.RecordOf(ctx, key)
	return stored(r), ok, err
}

func (s ledgerStore) Each(ctx context.Context, from uint64, each func(ledger.Stored) error) error {
	return s.journal.Each(ctx, from, func(r logstore.Record) error { return each(stored(r)) })
}

func (s ledgerStore) Delete(ctx context.Context, seq uint64) error { return s.journal.Delete(ctx, seq) }

func stored(r logstore.Record) ledger.Stored {
	return ledger.Stored{Seq: r.Seq, Key: r.Key, Data: r.Data}
}

// retire copies entries to the ledger and then removes them from the log. Existing ledger records are not
// changed. Records of an internal log are only removed, since they are not user messages and cannot be republished.
func (r *Records) retire(ctx context.Context, log Stored, taken geo.Range, reason string) error {
	if log.ID().Log.Internal() {
		present, err := log.Present(ctx, taken)
		if err != nil {
			return err
		}
		return log.DeleteEntries(ctx, geo.OffsetsOf(present))
	}
	kept, err := r.copyToLedger(ctx, log, taken, reason)
	if err != nil {
		return err
	}
	return log.DeleteEntries(ctx, kept)
}

// copyToLedger copies entries of a log to the ledger and returns their offsets. If there is no error it has copied all
// of them, so they can be removed safely.
func (r *Records) copyToLedger(ctx context.Context, log Stored, taken geo.Range, reason string) (kept []geo.Offset, err error) {
	kept, unread, err := r.CopyReadable(ctx, log, taken, reason, geo.Ranges{taken})
	if err == nil && len(unread) > 0 {
		err = fmt.Errorf("put offsets %s of %s into the ledger: offset %d was not read: %w", taken, log.ID(), unread[0].First, ErrStalled)
	}
	if err != nil {
		return nil, err
	}
	return kept, nil
}

// CopyReadable copies the readable entries to the ledger. Those at the offsets in automatic may be republished without an
// operator, unless they belong to a bucket, where they would overwrite newer values. unread lists the entries that exist but
// could not be read.
func (r *Records) CopyReadable(ctx context.Context, log Stored, taken geo.Range, reason string, automatic geo.Ranges) (kept []geo.Offset, unread geo.Ranges, err error) {
	extent, err := log.Extent(ctx)
	if err != nil {
		return nil, nil, err
	}
	id, now := log.ID(), time.Now()
	if id.Compacted() || id.Log.Internal() {
		automatic = nil
	}
	var failed error
	put := func(selects func(*entry.Entry) bool) error {
		return r.Ledger.PutAll(ctx, func(yield func(ledger.Record) bool) {
			kept = nil
			failed = EachReadable(ctx, log, taken, func(e *entry.Entry) bool {
				if !selects(e) {
					return true
				}
				kept = append(kept, e.Offset)
				return yield(ledger.Record{
					Log: id, Epoch: extent.Epochs.At(e.Offset), Entry: *e, Found: r.region, Reason: reason,
					Automatic: automatic.Contains(e.Offset), At: now,
				})
			})
		})
	}
	if target, delayed := id.Log.CutDelayed(); delayed {
		// The drops go first. A reader that saw a pending message without its drop would republish it.
		err = put(func(e *entry.Entry) bool { return string(e.Subject) == schedule.Records(target) })
	}
	if err == nil && failed == nil {
		err = put(func(*entry.Entry) bool { return true })
	}
	if err = errors.Join(err, failed); err == nil {
		unread, err = UnreadOffsets(ctx, log, taken, kept)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("put offsets %s of %s into the ledger: %w", taken, log.ID(), err)
	}
	if r.Added != nil && len(kept) > 0 {
		r.Added(log.ID(), geo.Range{First: kept[0], Last: kept[len(kept)-1]}, len(kept), reason)
	}
	return kept, unread, nil
}

// EachReadable calls each with the readable entries in r. If reading stalls at an offset, it skips that offset, up to a
// few times.
func EachReadable(ctx context.Context, log Stored, r geo.Range, each func(*entry.Entry) bool) error {
	next := r.First
	for range maxReadAttempts {
		var failed error
		for e, err := range Entries(ctx, log, geo.Range{First: next, Last: r.Last}) {
			if err != nil {
				failed = err
				break
			}
			next = e.Offset + 1
			if !each(e) {
				return nil
			}
		}
		if failed == nil {
			return nil
		}
		if !errors.Is(failed, ErrStalled) || ctx.Err() != nil {
			return failed
		}
		present, err := log.Present(ctx, geo.Range{First: next, Last: r.Last})
		if err != nil || len(present) == 0 {
			return err
		}
		next = present[0].First + 1
	}
	return nil
}

// UnreadOffsets returns the offsets of taken that have an entry and are not in read. A broker of a cluster may lag behind
// the leader.
func UnreadOffsets(ctx context.Context, log Stored, taken geo.Range, read []geo.Offset) (unread geo.Ranges, err error) {
	present, err := log.Present(ctx, taken)
	if err != nil {
		return nil, err
	}
	var left []geo.Offset
	for _, r := range present {
		at, _ := slices.BinarySearch(read, r.First)
		for o := r.First; o <= r.Last; o++ {
			if at < len(read) && read[at] == o {
				at++
				continue
			}
			left = append(left, o)
		}
	}
	return geo.RangesOf(left), nil
}
