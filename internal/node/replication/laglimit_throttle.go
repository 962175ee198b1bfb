package replication

import (
	"math"
	"time"

	"geomq/geo"
)

const (
	// minDelay is the initial delay for producers, and maxDelay the longest, which is below any client's
	// acknowledgement timeout.
	minDelay = time.Millisecond
	maxDelay = time.Second
	// convergenceTime is the time over which the backlog should return to half of the limit.
	convergenceTime = 8 * time.Second
)

// throttle computes how long gateways delay the messages for a log, so that the write rate converges on the replication
// rate and half of the limit stays free. It is pure and not safe for concurrent use. It does not need the number of
// producers or gateways, because doubling the delay halves the rate.
type throttle struct {
	delay       time.Duration
	end, copied geo.Offset // values at the last step
}

// step returns the new delay, given the log's last offset, the offset that enough regions have replicated, and the time
// since the last step.
func (t *throttle) step(end, copied geo.Offset, limit int64, passed time.Duration) time.Duration {
	rate := func(now, before geo.Offset) float64 { return float64(now-min(before, now)) / passed.Seconds() }
	written, replicated := rate(end, t.end), rate(copied, t.copied)
	t.end, t.copied = end, copied
	free := float64(limit)/2 - float64(end-min(copied, end)) // negative if the backlog is too large
	switch {
	case t.delay == 0 && free >= 0:
		return 0
	case -free > float64(limit)/2 && written == 0: // the next write would exceed the limit
		t.delay = maxDelay
		return t.delay
	}
	wanted := max(replicated+free/convergenceTime.Seconds(), replicated/8, 1)
	// The square root damps the loop, because a decision only affects the rates after two steps.
	factor := min(max(math.Sqrt(written/wanted), 0.25), 4)
	if free > float64(limit)/4 { // links have spare capacity of unknown size
		factor = min(factor, 0.8)
	}
	t.delay = min(time.Duration(float64(max(t.delay, minDelay))*factor), maxDelay)
	if t.delay < minDelay {
		t.delay = 0
		if free < 0 {
			t.delay = minDelay
		}
	}
	return t.delay
}
