package holders

import (
	"time"

	"geomq/geo"
)

// Only a transfer shows how fast a path is. A link that would not catch up with another holder within MaxCatchUp therefore tries
// that holder, and remembers the rate of the one that it has left. If the bottleneck is shared, it returns to the origin and
// stays there.
const (
	MaxCatchUp = time.Minute
	// RateTTL is how long a holder's measured rate is remembered.
	RateTTL = 10 * time.Minute
	// A slow origin is retried after MinDetour. That time quadruples whenever it is still slow, up to MaxDetour.
	MinDetour = 30 * time.Second
	MaxDetour = 32 * time.Minute

	// A relay must be keepFactor times as fast as the origin to be kept, and switchFactor times as fast as the current holder
	// to be chosen again.
	keepFactor   = 1.25
	switchFactor = 1.5
	// minRateWindow is the shortest measurement. It doubles with each switch until the replica has caught up, up to maxRateWindow.
	minRateWindow = 2500 * time.Millisecond
	maxRateWindow = 2 * time.Minute
	// slowStartRoundTrips is how long a new session is not measured.
	slowStartRoundTrips = 15
)

// throughput compares a candidate with the current holder.
type throughput struct {
	// rate is the offsets per second that the candidate last delivered to a lagging replica. It is valid until expires.
	rate    float64
	expires time.Duration

	// While measuring is set, the candidate ended at last and the replica at applied when the measurement began.
	measuring     bool
	began         time.Duration
	last, applied geo.Offset
}

// detour is the state of the switches away from slow holders.
type detour struct {
	target    *candidate    // the holder to switch to, or nil
	settledAt time.Duration // when the current holder's slow start is over
	window    time.Duration
	active    bool          // the origin was left for being slow, and has not streamed since
	length    time.Duration // of the last detour
	retryAt   time.Duration // when that ends
}

// measure compares the replica's progress with that of another holder, which has just replied.
func (c *Chooser) measure(now time.Duration, d *candidate) {
	t := &d.throughput
	last := c.known(now, d)
	if last <= c.applied || now < c.detour.settledAt {
		t.measuring = false
		return
	}
	if t.measuring {
		if now-t.began < max(c.detour.window, minRateWindow) {
			return
		}
		c.evaluate(now, d, last)
	}
	t.measuring = true
	t.began = now
	t.last = last
	t.applied = c.applied
}

// evaluate ends a measurement, and decides whether to switch to d, which now ends at last.
func (c *Chooser) evaluate(now time.Duration, d *candidate, last geo.Offset) {
	t := &d.throughput
	seconds := (now - t.began).Seconds()
	rate := (float64(c.applied) - float64(t.applied)) / seconds
	growth := (float64(last) - float64(t.last)) / seconds
	withinWindow := c.applied >= t.last
	catchesUp := (rate-growth)*MaxCatchUp.Seconds() >= float64(last-c.applied)
	stalled := c.lastData <= t.began // such a holder is left as Stalled, and avoided
	if withinWindow || catchesUp || stalled {
		return
	}
	c.current.throughput.rate = rate
	c.current.throughput.expires = now + RateTTL
	var better bool
	switch {
	case d == c.origin:
		better = c.detour.active && rate < keepFactor*t.rate
	case now >= t.expires:
		better = true
	default:
		better = t.rate > switchFactor*rate
	}
	if better {
		c.detour.target = d
	}
}

// restartMeasurements discards the measurements in progress.
func (c *Chooser) restartMeasurements() {
	for _, d := range c.candidates {
		d.throughput.measuring = false
	}
}

// leftSlow records that the link has left a slow holder.
func (c *Chooser) leftSlow(now time.Duration, slow *candidate) {
	t := &c.detour
	c.next = t.target
	if now > t.retryAt+RateTTL { // unrelated to the last detour
		t.length = 0
	}
	t.window = min(2*max(t.window, minRateWindow), maxRateWindow)
	if slow == c.origin {
		t.active = true
		t.length = min(max(4*t.length, MinDetour), MaxDetour)
		t.retryAt = now + t.length
	}
}

// originSlow reports whether the origin is avoided for being slow. Retrying a path that still loses packets would only
// raise the lag again.
func (c *Chooser) originSlow(now time.Duration) bool {
	return c.detour.active && (now < c.detour.retryAt || c.path.Lossy)
}
