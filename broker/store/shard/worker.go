package shard

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// maintenanceInterval is how often the leader compacts its parts, and forgets their old message IDs. It is also the longest time
	// for which the files that rewrites have replaced wait for a checkpoint.
	maintenanceInterval = time.Second
	// eraseInterval is how often the bytes of all deleted entries are removed.
	eraseInterval = 5 * time.Minute
	// maxSuperseded limits the entries that compaction removes from a part with one record.
	maxSuperseded = 1 << 18
)

// jobs is the work that waits for the worker.
type jobs struct {
	wake sys.Signal
	// rewritten is set if a rewrite has replaced a file, which only a checkpoint can release.
	rewritten atomic.Bool

	mu         sync.Mutex
	flushes    []*commitlog.Log
	checkpoint *checkpoint
	// maintainAt is the time of the maintenance that is due, or zero.
	maintainAt time.Time
	// rewrites has the parts that may need one. They belong to erasing, unless that is nil.
	rewrites           []*partCopy
	erasing, nextErase *erasePass
}

func (j *jobs) add(change func()) {
	j.mu.Lock()
	change()
	j.mu.Unlock()
	j.wake.Notify()
}

func (j *jobs) addFlush(log *commitlog.Log) {
	j.add(func() {
		if !slices.Contains(j.flushes, log) {
			j.flushes = append(j.flushes, log)
		}
	})
}

func (j *jobs) addCheckpoint(cp *checkpoint) { j.add(func() { j.checkpoint = cp }) }

// addRewrites makes parts the candidates for rewrites, unless a pass that erases is running.
func (j *jobs) addRewrites(parts []*partCopy) {
	j.add(func() {
		if j.erasing == nil {
			j.rewrites = slices.Clone(parts)
		}
	})
}

// drop removes the jobs of a part that is about to be closed.
func (j *jobs) drop(p *partCopy) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.flushes = slices.DeleteFunc(j.flushes, func(log *commitlog.Log) bool { return log == p.log || log == p.ids.log })
	isDropped := func(other *partCopy) bool { return other == p }
	j.rewrites = slices.DeleteFunc(j.rewrites, isDropped)
	if j.nextErase != nil {
		j.nextErase.parts = slices.DeleteFunc(j.nextErase.parts, isDropped)
	}
}

// take returns the value of one of j's fields, and clears it.
func take[T any](j *jobs, field *T) T {
	j.mu.Lock()
	defer j.mu.Unlock()
	value := *field
	*field = *new(T)
	return value
}

// nextRewrite returns the next candidate or nil, and the pass to which it belongs or nil. It ends and begins the passes.
func (j *jobs) nextRewrite() (*partCopy, *erasePass) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.erasing == nil || len(j.rewrites) == 0 {
		if j.erasing != nil {
			close(j.erasing.done)
		}
		j.erasing = j.nextErase
		j.nextErase = nil
		if j.erasing == nil {
			break
		}
		j.rewrites = j.erasing.parts
		for _, p := range j.rewrites {
			p.rewrites = 0
		}
	}
	if len(j.rewrites) == 0 {
		return nil, nil
	}
	return j.rewrites[0], j.erasing
}

func (j *jobs) finishRewrites(p *partCopy) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.rewrites) > 0 && j.rewrites[0] == p {
		j.rewrites = j.rewrites[1:]
	}
}

// Tick schedules the work that depends on time. The loop calls it several times a second, followed by Advance.
func (s *Shard) Tick(now time.Time) {
	if s.backlog == 0 || s.checkpointAt.IsZero() {
		s.checkpointAt = now.Add(checkpointInterval)
	}
	if !now.Before(s.checkpointAt) {
		s.checkpointDue = true
	}
	if s.erasedAt.IsZero() {
		s.erasedAt = now
	}
	if now.Sub(s.erasedAt).Abs() >= eraseInterval {
		s.erasedAt = now
		s.addErasePass()
	}
	s.checkSpace()
	if now.Sub(s.maintainedAt).Abs() < maintenanceInterval {
		return
	}
	s.maintainedAt = now
	if s.jobs.rewritten.Swap(false) {
		s.checkpointDue = true
	}
	if s.Writer() != nil {
		s.jobs.add(func() { s.jobs.maintainAt = now })
	}
}

// Work does one round of background work, and reports whether there may be more. After an error, the shard must be closed.
func (s *Shard) Work() (more bool, err error) {
	s.working.Lock()
	defer s.working.Unlock()
	for _, log := range take(&s.jobs, &s.jobs.flushes) {
		if err := log.Flush(); err != nil {
			return false, fmt.Errorf("write a chunk in %s: %w", s.opts.Dir, err)
		}
	}
	if cp := take(&s.jobs, &s.jobs.checkpoint); cp != nil {
		if err := s.write(cp); err != nil {
			return false, fmt.Errorf("write a checkpoint in %s: %w", s.opts.Dir, err)
		}
		s.Wake()
	}
	if now := take(&s.jobs, &s.jobs.maintainAt); !now.IsZero() {
		s.maintain(now)
	}
	return s.rewrite(), nil
}

// rewrite rewrites at most one segment, and reports whether it has. A failure leaves the log as it was.
func (s *Shard) rewrite() bool {
	for p, pass := s.jobs.nextRewrite(); p != nil; p, pass = s.jobs.nextRewrite() {
		for _, log := range p.logs() {
			erase := pass != nil && log == p.log && !s.hasRewrittenAll(p)
			done, err := log.Rewrite(erase)
			if erase && pass.err == nil {
				pass.err = err
			}
			if err != nil {
				s.opts.Log.Warn("could not rewrite a segment; it is retried after the next checkpoint", "error", err)
			}
			if done {
				p.rewrites++
				s.jobs.rewritten.Store(true)
				return true
			}
		}
		p.rewrites = 0
		s.jobs.finishRewrites(p)
	}
	return false
}

// hasRewrittenAll reports whether this pass has been through all segments of a part, which take turns and have at least a file each.
// Deletions during the pass would otherwise keep it from ever ending.
func (s *Shard) hasRewrittenAll(p *partCopy) bool {
	if p.rewrites == 0 {
		return false
	}
	files, err := s.opts.Logs.FS.List(p.dir)
	return err != nil || p.rewrites > len(files)
}

// maintain makes the leader's decisions that depend on its clock, or on the subjects of compacted parts.
func (s *Shard) maintain(now time.Time) {
	w := s.Writer()
	if w == nil {
		return
	}
	var compacted []*partCopy
	w.Lock()
	if len(w.batches) == 0 { // no removal is in flight
		maps.DeleteFunc(w.tails, func(_ geo.CommitLog, t *Tail) bool { return t == nil })
	}
	for _, p := range s.visibleParts() {
		if p.Move.Closed { // an incoming copy has no duplicate window yet
			continue
		}
		// Compaction waits for a repair, because it would outdate a lagging peer, which may have the only intact copy.
		if p.Config.History > 0 && len(p.log.Damaged()) == 0 {
			compacted = append(compacted, p)
		}
		if t := w.tails[p.ID]; t != nil {
			t.release()
		}
		through := p.ids.expiredThrough(now.UnixNano(), int64(p.Config.DedupeWindow))
		if through > 0 && w.tailOf(p) != nil {
			w.add(kindForgetIDs, p.Number, appendOffsets(nil, through))
		}
	}
	w.Unlock()

	for _, p := range compacted {
		superseded, err := p.log.Superseded(maxSuperseded)
		if err != nil {
			s.opts.Log.Warn("could not compact a log", "error", err)
		}
		w.Lock()
		if t := w.tailOf(p); t != nil {
			t.Delete(superseded)
		}
		w.Unlock()
	}
}

// tailOf returns the Tail of a copy, or nil if the Writer has removed or closed that part, or takes no records.
func (w *Writer) tailOf(p *partCopy) *Tail {
	if t := w.Tail(p.ID); w.err == nil && t != nil && t.info.Number == p.Number && !t.info.Move.Closed {
		return t
	}
	return nil
}
