package mirror

import (
	"context"
	"errors"
	"sync"

	"geomq/geo"
	"geomq/internal/sys"
)

// applied tracks the last offset of a session's replica. It is safe for concurrent use, with at most one waiter.
type applied struct {
	mu    sync.Mutex
	last  geo.Offset
	hole  geo.Range  // the hole in progress, or the most recent one
	moved sys.Signal // signals that last has grown
}

// begin sets the last offset at the start of a session.
func (a *applied) begin(last geo.Offset) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.last = last
	if a.moved == nil {
		a.moved = sys.NewSignal()
	}
}

func (a *applied) end() geo.Offset {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last
}

// expectHole records that r is about to become a hole.
func (a *applied) expectHole(r geo.Range) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.hole = r
}

// grow records a new last offset and returns the number of entries added.
func (a *applied) grow(last geo.Offset) (entries uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := geo.Range{First: a.last + 1, Last: last}
	if r.Len() == 0 { // stale notification
		return 0
	}
	a.last = last
	a.moved.Notify()
	return r.Len() - r.Intersect(a.hole).Len()
}

// errAppender indicates that an appender stopped without an error of its own.
var errAppender = errors.New("the appender has stopped")

// await waits until the replica has reached offset, or appender has failed.
func (a *applied) await(ctx context.Context, appender Appender, offset geo.Offset) error {
	for a.end() < offset {
		select {
		case <-a.moved:
		case <-appender.Done():
			return errors.Join(errAppender, appender.Err())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// advance records the replica's new last offset.
func (s *sinkSession) advance(last geo.Offset) {
	s.link.stats.entries.Add(s.applied.grow(last))
	if when, ok := s.marks.take(last); ok {
		s.link.mu.Lock()
		s.link.status.AppliedTime = when
		s.link.mu.Unlock()
	}
	s.advanced.Notify()
}
