package ends

import (
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
)

// Tail is what is known of an open log's end. The zero Tail knows nothing.
type Tail struct {
	busy    atomic.Bool // the watch looks
	sharing atomic.Bool // others are being told

	mu     sync.Mutex // guards what follows
	at     time.Time  // when somebody saw extent
	extent geo.Extent
	noted  time.Time // when the watch went by end; zero: never
	end    geo.Offset
}

// See takes note of the log's extent, whoever has asked for it. at is from before
// it was asked for.
func (t *Tail) See(extent geo.Extent, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at.After(t.at) {
		t.at, t.extent = at, extent
	}
}

// Lately is the extent as it was seen last; false where that is more than two seconds ago.
func (t *Tail) Lately() (geo.Extent, bool) { return t.seen(2 * rest) }

// Latest is the extent as it was seen last, and when.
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

// Forget says that the log is not open any more.
func (t *Tail) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.at, t.extent, t.noted, t.end = time.Time{}, geo.Extent{}, time.Time{}, 0
}

// note tells by how much the log has grown since the call before, and by how much
// in a second.
func (t *Tail) note(end geo.Offset, now time.Time) (grown, rate uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.noted.IsZero() && end > t.end {
		grown = uint64(end - t.end)
		rate = uint64(float64(grown) / min(max(now.Sub(t.noted), pulse), rateSpan).Seconds())
	}
	t.noted, t.end = now, end
	return grown, rate
}
