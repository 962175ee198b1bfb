package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/mirror"
)

// ProvisionalDeletions stores the deletions that a holder has made without the log's origin. They are a set: each
// offset occurs once, and other holders use the numbers only to track which ones they have fetched.
type ProvisionalDeletions struct {
	journal  *DeletionJournal
	numbered *DeletionJournal
	adding   sync.Mutex // serialises the choice of numbers
}

// NewProvisionalDeletions returns the provisional deletions that are stored beside the numbered ones.
func NewProvisionalDeletions(numbered *DeletionJournal) *ProvisionalDeletions {
	return &ProvisionalDeletions{journal: NewDeletionJournal(provisionalStore{numbered.store}, numbered.shared), numbered: numbered}
}

// provisionalStore keeps provisional deletions in the store of the numbered ones, so that backups include them.
type provisionalStore struct{ DeletionStore }

const provisionalPrefix = "provisional/"

func (s provisionalStore) RecordOf(ctx context.Context, key string) (logstore.Record, bool, error) {
	return s.DeletionStore.RecordOf(ctx, provisionalPrefix+key)
}

func (s provisionalStore) Put(ctx context.Context, key string, data []byte) (uint64, error) {
	return s.DeletionStore.Put(ctx, provisionalPrefix+key, data)
}

// All returns the provisional deletions of a log.
func (p *ProvisionalDeletions) All(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error) {
	if log.Compacted() {
		return nil, nil
	}
	return p.journal.All(ctx, log)
}

// WithNumbered returns the provisional and the numbered deletions of a log. An offset may be in both.
func (p *ProvisionalDeletions) WithNumbered(ctx context.Context, log geo.CommitLog) ([]geo.Deletion, error) {
	provisional, err := p.All(ctx, log) // first, because they are dropped once numbered ones have replaced them
	if err != nil {
		return nil, err
	}
	numbered, err := p.numbered.All(ctx, log)
	if len(provisional) == 0 {
		return numbered, err
	}
	return slices.Concat(provisional, numbered), err
}

// Add durably records those offsets of deletions that no deletion names yet.
func (p *ProvisionalDeletions) Add(ctx context.Context, log geo.CommitLog, deletions []geo.Deletion) error {
	p.adding.Lock()
	defer p.adding.Unlock()
	known, err := p.WithNumbered(ctx, log)
	if err != nil {
		return err
	}
	last, err := p.journal.Last(ctx, log)
	if err != nil {
		return err
	}
	for _, d := range WithoutOffsets(deletions, geo.Deleted(known)) {
		last++
		d.Number = last
		if err := p.journal.Record(ctx, log, d); err != nil {
			return err
		}
	}
	return nil
}

// Unnumbered returns the parts of the provisional deletions that the origin has yet to number. Offsets between two
// epochs need no deletion.
func (p *ProvisionalDeletions) Unnumbered(ctx context.Context, log geo.CommitLog, epochs geo.Epochs) ([]geo.Deletion, error) {
	provisional, err := p.All(ctx, log)
	if err != nil || len(provisional) == 0 {
		return nil, err
	}
	numbered, err := p.numbered.All(ctx, log)
	return WithoutOffsets(provisional, geo.Union(geo.Deleted(numbered), epochs.Skipped())), err
}

// Drop removes the provisional deletions of a log.
func (p *ProvisionalDeletions) Drop(ctx context.Context, log geo.CommitLog) error {
	p.adding.Lock()
	defer p.adding.Unlock()
	return p.journal.Drop(ctx, log)
}

// WithoutOffsets returns copies of deletions without the given offsets. It omits those that become empty.
func WithoutOffsets(deletions []geo.Deletion, offsets geo.Ranges) (rest []geo.Deletion) {
	for _, d := range deletions {
		part := geo.Deletion{Block: d.Block, At: d.At, Reason: d.Reason}
		for i, offset := range d.Offsets {
			if !offsets.Contains(offset) {
				part.Offsets = append(part.Offsets, offset)
				part.Digests = append(part.Digests, d.Digests[i])
			}
		}
		if len(part.Offsets) > 0 {
			rest = append(rest, part)
		}
	}
	return rest
}

// ProvisionalFetcher copies the provisional deletions of a log's other holders. It is not safe for concurrent use.
type ProvisionalFetcher struct {
	Log     *Log
	fetched map[geo.Region]uint64 // the number of each holder's last fetched deletion
}

// Fetch records the provisional deletions that holders have made since the last call. It removes no entries. An
// unreachable holder is skipped.
func (f *ProvisionalFetcher) Fetch(ctx context.Context, holders []geo.Region) error {
	if f.fetched == nil {
		f.fetched = map[geo.Region]uint64{}
	}
	var errs []error
	for _, holder := range holders {
		errs = append(errs, f.fetchFrom(ctx, holder))
	}
	return errors.Join(errs...)
}

func (f *ProvisionalFetcher) fetchFrom(ctx context.Context, holder geo.Region) error {
	log := f.Log
	for {
		asking, cancel := context.WithTimeout(ctx, SlowQueryTimeout)
		page, count, err := mirror.QueryProvisional(asking, log.Querier, holder, log.ID, log.Region, f.fetched[holder])
		cancel()
		if err != nil {
			log.Logger.Debug("could not fetch provisional deletions", "from", holder, "error", err)
			return nil
		}
		if count < f.fetched[holder] { // it has dropped them, and starts again at 1
			f.fetched[holder] = 0
			continue
		}
		if len(page) == 0 {
			return nil
		}
		if err := log.Store.Records.Provisional.Add(ctx, log.ID, page); err != nil {
			return fmt.Errorf("record the provisional deletions of %s: %w", holder, err)
		}
		f.fetched[holder] = page[len(page)-1].Number
	}
}
