package checkpoint

import (
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
)

// Tail caches the extent of an open log. The zero value is empty.
type Tail struct {
	busy    atomic.Bool           // a poll is in flight
	sharing atomic.Bool           // a call of Log.Share is in flight
	failure atomic.Pointer[error] // why the last checkpoint could not be written

	mu             sync.Mutex // guards the fields below
	at             time.Time  // when extent was observed
	extent         geo.Extent
	checkpointedAt time.Time // when end was checkpointed; zero if never
	end            geo.Offset
	written        <-chan struct{} // closed once the log has grown since its last poll; nil if unknown
}

// Observe records an extent of the log from any source. at must be from before the query was sent.
func (t *Tail) Observe(extent geo.Extent, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at.After(t.at) {
		t.at, t.extent = at, extent
	}
}

// Recent returns the last observed extent, and false if it is more than two seconds old.
func (t *Tail) Recent() (geo.Extent, bool) { return t.seen(2 * idleInterval) }

// Latest returns the last observed extent and its time.
func (t *Tail) Latest() (geo.Extent, time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.extent, t.at
}

func (t *Tail) seen(age time.Duration) (geo.Extent, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.extent, time.Since(t.at) <= age
}

// Reset clears the Tail when the log is closed.
func (t *Tail) Reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at = time.Time{}
	t.extent = geo.Extent{}
	t.checkpointedAt = time.Time{}
	t.end = 0
	t.written = nil
}

// growth records end and returns the growth since the previous call, in total and per second.
func (t *Tail) growth(end geo.Offset, now time.Time) (grown, rate uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.checkpointedAt.IsZero() && end > t.end {
		grown = uint64(end - t.end)
		rate = uint64(float64(grown) / min(max(now.Sub(t.checkpointedAt), pollInterval), rateSpan).Seconds())
	}
	t.checkpointedAt, t.end = now, end
	return grown, rate
}

func (t *Tail) setWritten(written <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.written = written
}

// unchanged reports whether l was checkpointed within idleInterval, and has not grown since.
func (t *Tail) unchanged(l *WatchedLog) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failure.Load() != nil || time.Since(t.checkpointedAt) >= idleInterval {
		return false
	}
	if !l.ReportedAt.IsZero() {
		return l.Reported == t.end
	}
	select {
	case <-t.written:
		return false
	default:
		return t.written != nil
	}
}
