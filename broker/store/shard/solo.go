package shard

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/wal"
)

const (
	// soloTerm is the term of all entries of a shard without consensus.
	soloTerm = 1
	// soloBatches limits the batches that share a write and an fsync.
	soloBatches = 4
)

// Solo is a shard with one copy. It leads from its start, and an entry is committed when it is synced. If it has only
// records of lazy parts, it is committed when it is written, and synced at the next tick.
type Solo struct {
	*Shard
	syncDue bool
	// discardDue is set by Discard, on any goroutine.
	discardDue atomic.Bool
}

// OpenSolo opens or creates a shard with one copy, and replays its WAL.
func OpenSolo(o Options) (*Solo, error) {
	s, recovered, err := Open(o)
	if err != nil {
		return nil, err
	}
	solo := &Solo{Shard: s}
	if err := solo.recover(recovered); err != nil {
		_ = s.Close() // the next start repeats the recovery
		return nil, fmt.Errorf("recover the shard in %s: %w", o.Dir, err)
	}
	s.Lead(soloTerm)
	return solo, nil
}

// recover replays the WAL. A tail that reads as torn may have been acknowledged, and there is no peer to ask, so the parts become unclean.
// That is the first write, with which the WAL stops reporting the tail.
func (s *Solo) recover(r Recovered) error {
	if r.Loss != nil {
		return s.salvage(r.Loss)
	}
	if err := s.apply(r.Entries); err != nil {
		return err
	}
	mayHaveLost := r.Torn
	if s.opts.Committed > 0 {
		mayHaveLost = s.applied.Index < s.opts.Committed
	}
	if !mayHaveLost {
		return nil
	}
	s.opts.Log.Warn("the WAL ends with an incomplete write; its logs continue in a new epoch", "directory", s.opts.Dir)
	var unclean encoder
	unclean.reset()
	unclean.add(kindUnclean, 0, nil)
	return s.commit([][]byte{unclean.data}, true)
}

func (s *Solo) apply(entries []*raftpb.Entry) error {
	for _, e := range entries {
		if err := s.Apply(wal.Position{Index: e.GetIndex(), Term: e.GetTerm()}, e.GetData()); err != nil {
			return err
		}
	}
	return nil
}

// salvage keeps the intact entries of a damaged WAL. Each append names the offset before it, so the lost ones become damage.
func (s *Solo) salvage(loss *wal.LossError) error {
	if err := s.apply(loss.Salvaged); err != nil {
		return err
	}
	s.markUnclean()
	s.opts.Log.Error("the WAL is damaged, so acknowledged messages may be lost; its logs continue in a new epoch", "error", loss)
	_, err := s.Rejoin(nil)
	return err
}

// Tick implements Driver.
func (s *Solo) Tick(now time.Time) {
	s.Shard.Tick(now)
	s.syncDue = true
}

// Discard has the batches dropped that have not been written yet, as at a change of leader. It does not wait for the shard's loop,
// which may be waiting for the disk.
func (s *Solo) Discard() {
	s.discardDue.Store(true)
	s.Wake()
}

func (s *Solo) discard() {
	w := s.Writer()
	w.Lock()
	queued := w.Queued()
	w.Unlock()
	if queued > 0 {
		s.Resign()
		s.Lead(soloTerm)
	}
}

// Process commits the batches that are waiting.
func (s *Solo) Process() error {
	if s.discardDue.Swap(false) {
		s.discard()
	}
	if s.syncDue {
		s.syncDue = false
		if err := s.wal.Sync(); err != nil {
			return err
		}
	}
	if err := s.Advance(); err != nil {
		return err
	}
	var batches [][]byte
	for data := s.Propose(soloBatches); data != nil; data = s.Propose(soloBatches) {
		batches = append(batches, data)
	}
	if len(batches) == 0 {
		return nil
	}
	s.Wake() // for the next batches, and for Advance
	// A running checkpoint may store these entries in one log and not in another, such as their IDs without the messages. Only
	// the WAL can complete that.
	return s.commit(batches, s.running != nil || s.Writer().mustSync())
}

func (s *Solo) commit(batches [][]byte, sync bool) error {
	var entries []*raftpb.Entry
	for i, data := range batches {
		entries = append(entries, &raftpb.Entry{Index: new(s.applied.Index + uint64(i) + 1), Term: new(uint64(soloTerm)), Data: data})
	}
	if err := s.wal.Save(nil, entries); err != nil {
		return err
	}
	finish := s.wal.MarkAcknowledged
	if sync {
		finish = s.wal.Sync
	}
	if err := finish(); err != nil {
		return err
	}
	return s.apply(entries)
}

// Confirm is like Member.Confirm in package consensus. With one copy, every read is current.
func (s *Solo) Confirm(done func(error)) {
	if s.Writer() == nil {
		done(ErrNotLeader)
		return
	}
	done(nil)
}

// Run runs the shard until it fails, or ctx is cancelled.
func (s *Solo) Run(ctx context.Context) error { return s.Shard.Run(ctx, s) }
