package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/mirror"
)

// Deletion records expire from the front, once retention has passed their blocks. The first remaining record stands for
// the expired ones: none of them names a later block than it does, and the origin retains nothing up to the end of that
// block. A holder that lacks expired records therefore trims its copy to there, and continues with that record.
//
// The key of number 1 stays in use, so that one lookup shows that a log has no deletions.

// minExpired is the least number of records that expire together. A log with few deletions keeps them all.
const minExpired = 256

// base records the first number of a log's deletions. A journal's keys cannot be overwritten, so a log has two slots,
// of which the one with the higher number counts.
type base struct {
	First uint64 `json:"first"`
	// The records from StaleFrom through StaleThrough are to be removed.
	StaleFrom    uint64 `json:"stale_from"`
	StaleThrough uint64 `json:"stale_through"`

	slot int
}

func baseKey(log geo.CommitLog, slot int) string { return fmt.Sprintf("%s/base%d", log.Stream(), slot) }

func (j *DeletionJournal) lockBase(log geo.CommitLog) (unlock func()) {
	value, _ := j.rebasing.LoadOrStore(log, new(sync.Mutex))
	mu := value.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

// readBase returns a log's base, or the zero value if no record has expired.
func (j *DeletionJournal) readBase(ctx context.Context, log geo.CommitLog) (newest base, err error) {
	for slot := range 2 {
		b := base{slot: slot}
		record, ok, err := j.store.RecordOf(ctx, baseKey(log, slot))
		if err == nil && ok {
			err = json.Unmarshal(record.Data, &b)
		}
		if err != nil {
			return base{}, fmt.Errorf("read the first deletion number of %s: %w", log, err)
		}
		if b.First > newest.First {
			newest = b
		}
	}
	return newest, nil
}

// readFirst returns the first deletion that has not expired.
func (j *DeletionJournal) readFirst(ctx context.Context, log geo.CommitLog) (geo.Deletion, bool, error) {
	first, ok, err := j.read(ctx, log, 1)
	for ok {
		var b base
		if b, err = j.readBase(ctx, log); err != nil || b.First <= first.Number {
			return first, err == nil, err
		}
		if first, ok, err = j.read(ctx, log, b.First); ok || err != nil {
			break
		}
		// Either Drop was interrupted, or this record too has expired since the base was read.
		var again base
		again, err = j.readBase(ctx, log)
		ok = err == nil && again.First > b.First
	}
	return first, ok, err
}

// Expire removes the deletions that retention has made obsolete. first is the log's first offset at its origin, and
// skipped are the offsets between its epochs.
func (j *DeletionJournal) Expire(ctx context.Context, log geo.CommitLog, first geo.Offset, skipped geo.Ranges) error {
	defer j.lockBase(log)()
	known, err := j.All(ctx, log)
	if err != nil || len(known) == 0 {
		return err
	}
	var b base
	if n := obsolete(known, first, skipped); n >= minExpired {
		b = base{First: known[n].Number, StaleFrom: known[0].Number, StaleThrough: known[n-1].Number}
		if err = j.putBase(ctx, log, b); err == nil {
			j.setCached(log, slices.Clone(known[n:]))
		}
	} else if known[0].Number > 1 {
		b, err = j.readBase(ctx, log) // an earlier removal may have been interrupted
	}
	if err == nil {
		err = j.removeStale(ctx, log, b)
	}
	if err != nil {
		return fmt.Errorf("remove the expired deletions of %s: %w", log, err)
	}
	return nil
}

// obsolete returns how many of the first deletions can be represented by the one that follows them.
func obsolete(known []geo.Deletion, first geo.Offset, skipped geo.Ranges) int {
	before := func(limit geo.Offset) (n int) {
		var highest geo.Block
		for i := 0; i < len(known) && known[i].Block.Range().Last < limit; i++ {
			if known[i].Block >= highest {
				n, highest = i, known[i].Block
			}
		}
		return n
	}
	if before(first) == 0 {
		return 0
	}
	// Deleting the oldest entries also advances first, but a lagging replica needs those records to cross the hole. It
	// has no use for them only if it also lacks a later entry that retention has removed.
	removed := geo.Union(geo.Deleted(known), skipped).Without(geo.Range{First: 1, Last: first - 1})
	if len(removed) == 0 {
		return 0
	}
	return before(removed[len(removed)-1].Last)
}

// Rebase makes deletion the log's only record. The deletions between the last one and it have expired at the holder.
func (j *DeletionJournal) Rebase(ctx context.Context, log geo.CommitLog, deletion geo.Deletion) error {
	defer j.lockBase(log)()
	known, err := j.All(ctx, log)
	if err != nil || deletion.Number <= lastNumber(known) {
		return err
	}
	deletion.AfterExpired = false
	b := base{First: deletion.Number, StaleThrough: lastNumber(known)}
	if len(known) == 0 {
		err = j.clearBase(ctx, log)
	} else {
		b.StaleFrom = known[0].Number
	}
	if err == nil {
		_, err = j.store.Put(ctx, key(log, deletion.Number), encode(deletion))
	}
	if err == nil {
		err = j.putBase(ctx, log, b)
	}
	if err == nil && len(known) == 0 {
		_, err = j.store.Put(ctx, key(log, 1), encode(placeholder(deletion)))
	}
	if err == nil {
		j.setCached(log, []geo.Deletion{deletion})
		err = j.removeStale(ctx, log, b)
	}
	if err != nil {
		j.forget(log)
		return fmt.Errorf("continue the deletions of %s at number %d: %w", log, deletion.Number, err)
	}
	return nil
}

// putBase replaces a log's base. The previous one counts until the new one is stored.
func (j *DeletionJournal) putBase(ctx context.Context, log geo.CommitLog, b base) error {
	previous, err := j.readBase(ctx, log)
	if err == nil {
		err = j.removeStale(ctx, log, previous)
	}
	free := baseKey(log, 1-previous.slot)
	if err == nil {
		err = j.remove(ctx, free)
	}
	if err == nil {
		data, _ := json.Marshal(b) // numbers cannot fail
		_, err = j.store.Put(ctx, free, data)
	}
	return err
}

// removeStale removes the records that b has replaced. It proceeds in ascending order, so the last one shows whether
// any are left.
func (j *DeletionJournal) removeStale(ctx context.Context, log geo.CommitLog, b base) error {
	if b.StaleThrough < 2 {
		return nil
	}
	if _, left, err := j.store.RecordOf(ctx, key(log, b.StaleThrough)); err != nil || !left {
		return err
	}
	var keys []string
	for number := max(b.StaleFrom, 2); number <= b.StaleThrough; number++ {
		keys = append(keys, key(log, number))
	}
	return j.remove(ctx, keys...)
}

// clearBase removes what remains of a log's base once it has no deletions.
func (j *DeletionJournal) clearBase(ctx context.Context, log geo.CommitLog) error {
	b, err := j.readBase(ctx, log)
	if err != nil || b.First == 0 {
		return err
	}
	if err := j.removeStale(ctx, log, b); err != nil {
		return err
	}
	return j.remove(ctx, key(log, 1), baseKey(log, 1-b.slot), baseKey(log, b.slot))
}

// clearLeftovers removes the base that an interrupted Drop or Rebase has left, which would hide new records.
func (j *DeletionJournal) clearLeftovers(ctx context.Context, log geo.CommitLog) error {
	defer j.lockBase(log)()
	if known, err := j.All(ctx, log); err != nil || len(known) > 0 {
		return err
	}
	return j.clearBase(ctx, log)
}

func (j *DeletionJournal) setCached(log geo.CommitLog, known []geo.Deletion) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.known[log] = known
}

// ExpireDeletions implements mirror.DeletionExpirer.
func (s Stored) ExpireDeletions(ctx context.Context, first geo.Offset) error {
	extent, err := s.Extent(ctx)
	if err != nil {
		return err
	}
	return s.Store.Records.Deletions.Expire(ctx, s.ID(), min(first, extent.First), extent.Epochs.Skipped())
}

// TrimSeals implements mirror.OriginLog. The deletion records of the trimmed blocks expire with their seals.
func (s Stored) TrimSeals(ctx context.Context, first geo.Offset) error {
	if err := s.CommitLog.TrimSeals(ctx, first); err != nil {
		return err
	}
	return s.ExpireDeletions(ctx, first)
}

// LastDeletion implements mirror.DeletionCounter.
func (s Stored) LastDeletion(ctx context.Context) (uint64, error) {
	return s.Store.Records.Deletions.Last(ctx, s.ID())
}

// AdoptDeletion records a deletion of another holder. If the deletions before it have expired there, it first trims
// the blocks that they may have named.
func (s Stored) AdoptDeletion(ctx context.Context, d geo.Deletion) error {
	last, err := s.LastDeletion(ctx)
	if err != nil {
		return err
	}
	if !d.AfterExpired || d.Number <= last+1 {
		return s.Store.Records.Deletions.Record(ctx, s.ID(), d)
	}
	extent, err := s.Extent(ctx)
	if err == nil {
		err = s.Trim(ctx, min(d.Block.Range().Last, extent.Last)+1)
	}
	if err != nil {
		return err
	}
	return s.Store.Records.Deletions.Rebase(ctx, s.ID(), d)
}

var (
	_ mirror.DeletionExpirer = Stored{}
	_ mirror.DeletionCounter = Stored{}
)

// placeholder returns a record for the key of number 1. It repeats one offset of next, the first deletion that has not
// expired, so it removes nothing else.
func placeholder(next geo.Deletion) geo.Deletion {
	return geo.Deletion{Number: 1, Block: next.Block, Offsets: next.Offsets[:1], Digests: next.Digests[:1], At: next.At}
}
