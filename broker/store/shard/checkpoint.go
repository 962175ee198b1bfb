package shard

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs"
)

const (
	// checkpointInterval is the longest time for which a change is only in the WAL.
	checkpointInterval = 30 * time.Second
	// maxBacklog is the number of checkpoints' worth of batches at which the shard is behind.
	maxBacklog = 3
	// entryOverhead is what an entry adds to the backlog apart from its batch, so that the number of entries is bounded too.
	entryOverhead = 256
)

// checkpointer is the loop's state for checkpoints.
type checkpointer struct {
	// backlog is the size of the batches that a start would replay.
	backlog int64
	// reclaimable is the size of the entries that have been removed since the last checkpoint began. Only a checkpoint frees their space.
	reclaimable int64
	// checkpointDue is set if files wait for a checkpoint.
	checkpointDue bool
	// removed has the parts that the next checkpoint no longer lists.
	removed []*partCopy
	// running is the checkpoint that the worker writes, or nil.
	running      *checkpoint
	checkpointAt time.Time
}

// checkpoint is the state at an applied entry, on its way into the manifest.
type checkpoint struct {
	manifest manifest
	parts    []*partCopy // those of the manifest
	removed  []*partCopy
	backlog  int64
	done     atomic.Bool
}

// Behind reports whether the shard must take no further batches until a checkpoint has finished. That bounds the replay at a start,
// and the entries that are only in memory.
func (s *Shard) Behind() bool { return s.backlog >= maxBacklog*s.opts.CheckpointBytes }

// Advance finishes and begins checkpoints. The loop calls it after it has applied entries, and whenever it is woken.
func (s *Shard) Advance() error {
	if cp := s.running; cp != nil && cp.done.Load() {
		if err := s.finish(cp); err != nil {
			return err
		}
	}
	if s.checkpointRequested.Swap(false) {
		s.checkpointDue = true
	}
	due := s.checkpointDue || max(s.backlog, s.reclaimable) >= s.opts.CheckpointBytes
	if s.running != nil || !due {
		return nil
	}
	cp, err := s.begin()
	if err != nil {
		return err
	}
	s.jobs.addCheckpoint(cp)
	return nil
}

// Checkpoint writes a checkpoint of the applied state, and waits for it.
func (s *Shard) Checkpoint() error {
	s.working.Lock()
	defer s.working.Unlock()
	if earlier := take(&s.jobs, &s.jobs.checkpoint); earlier != nil { // the worker has not begun it
		s.removed = append(s.removed, earlier.removed...)
	} else if s.running != nil && !s.running.done.Load() {
		return errors.New("an earlier checkpoint has failed")
	}
	cp, err := s.begin()
	if err != nil {
		return err
	}
	if err := s.write(cp); err != nil {
		return err
	}
	return s.finish(cp)
}

func (s *Shard) begin() (*checkpoint, error) {
	cp := &checkpoint{
		manifest: manifest{Identity: s.identity, WAL: s.walID, Applied: s.applied, TermEnds: s.termEnds, Members: s.members, NextPart: s.nextPart},
		parts:    s.allParts(), removed: s.removed, backlog: s.backlog,
	}
	for _, p := range cp.parts {
		cp.manifest.Parts = append(cp.manifest.Parts, storedPart{Info: p.Info})
	}
	s.update(func() { s.progress.begun++ })
	s.running = cp
	s.removed = nil
	s.reclaimable = 0
	s.checkpointDue = false
	s.checkpointAt = time.Time{}
	if s.wal == nil {
		return cp, nil
	}
	return cp, s.wal.Cut()
}

// write makes the WAL up to a checkpoint unnecessary. The loop may continue to apply entries meanwhile. The order matters:
//
//  1. Sync the segments and their directories. After a crash here, a start cuts them back, and replays the same entries.
//  2. Replace the manifest. From now on, replay begins after the checkpoint's entry.
//  3. Remove the files that the manifest no longer lists. After a crash here, the start removes them.
func (s *Shard) write(cp *checkpoint) error {
	for i, p := range cp.parts {
		stored := &cp.manifest.Parts[i]
		var err error
		if stored.Log, err = syncLog(p.log); err != nil {
			return fmt.Errorf("sync %s: %w", stored.ID, err)
		}
		if stored.IDs, err = syncLog(p.ids.log); err != nil {
			return fmt.Errorf("sync the message IDs of %s: %w", stored.ID, err)
		}
	}

	if err := writeManifest(s.opts.Logs.FS, s.opts.Dir, &cp.manifest); err != nil {
		return err
	}

	for _, p := range cp.parts {
		if err := errors.Join(p.log.Release(), p.ids.log.Release()); err != nil {
			return err
		}
	}
	for _, p := range cp.removed {
		s.jobs.drop(p)
		_ = p.close() // its files are removed
		if err := errors.Join(vfs.RemoveAll(s.opts.Logs.FS, p.dir), vfs.RemoveAll(s.opts.Logs.FS, p.dir+idsSuffix)); err != nil {
			return err
		}
	}
	s.jobs.addRewrites(cp.parts)
	cp.done.Store(true)
	return nil
}

func syncLog(log *commitlog.Log) ([]byte, error) {
	state, err := log.Sync()
	if err != nil {
		return nil, err
	}
	return state.AppendBinary(nil)
}

// finish releases the WAL up to a checkpoint that has been written.
func (s *Shard) finish(cp *checkpoint) error {
	s.running = nil
	s.backlog -= cp.backlog
	s.checkSpace()
	if s.wal != nil {
		if err := s.wal.Release(cp.manifest.Applied.Index); err != nil {
			return err
		}
	}
	s.noteCheckpoint()
	return nil
}

// IsDiskFull reports whether less than Options.MinFree is free.
func (s *Shard) IsDiskFull() bool { return s.full.Load() }

// checkSpace updates the result of IsDiskFull. If the free space is unknown, writes will show.
func (s *Shard) checkSpace() {
	if free, err := s.opts.Logs.FS.Free(); err == nil {
		s.full.Store(free < s.opts.MinFree)
	}
}
