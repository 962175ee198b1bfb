package mirror

import (
	"testing"
	"time"

	"geomq/geo"
)

func TestLagAgeGrowsWhileNothingIsApplied(t *testing.T) {
	var b lagTracker
	start := time.Unix(1000, 0)
	for i, step := range []struct {
		head, applied geo.Offset
		at            time.Duration
		since         time.Duration // -1 for no lag
	}{
		{10, 10, 0, -1},
		{11, 10, 1 * time.Second, 1 * time.Second},
		{15, 10, 9 * time.Second, 1 * time.Second}, // newer entries do not change the age of the oldest
		{15, 11, 10 * time.Second, 10 * time.Second},
		{15, 15, 11 * time.Second, -1},
		{16, 15, 12 * time.Second, 12 * time.Second},
	} {
		b.update(step.head, step.applied, start.Add(step.at))
		if step.since < 0 != b.since.IsZero() || step.since >= 0 && !b.since.Equal(start.Add(step.since)) {
			t.Errorf("step %d: behind since %s, want %s after the start", i, b.since, step.since)
		}
	}
}

// The estimate uses the origin's last rate, regardless of earlier ones.
func TestEstimateOfWritesSinceLastHeartbeat(t *testing.T) {
	const beat = time.Second
	start := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		after      []time.Duration // delay since the previous heartbeat
		grown      []geo.Offset
		unreported uint64
	}{
		"steady":                {[]time.Duration{beat, beat, beat}, []geo.Offset{500, 500, 500}, 500},
		"idle for a while":      {[]time.Duration{beat, beat, beat}, []geo.Offset{5000, 0, 0}, 0},
		"slower than before":    {[]time.Duration{beat, beat}, []geo.Offset{5000, 20}, 20},
		"the path held it back": {[]time.Duration{3 * beat, 0, 0}, []geo.Offset{500, 500, 500}, 500},
	} {
		h, at, last := lastHeartbeat{}, start, geo.Offset(0)
		h.update(Head{}, at, at, beat)
		for i, grown := range c.grown {
			at, last = at.Add(c.after[i]), last+grown
			h.update(Head{Last: last}, at, start, beat)
		}
		if w := h.summary(last, 0, beat); w.Unheard != c.unreported || w.Beyond(last) != c.unreported {
			t.Errorf("%s: %d, want %d", name, w.Unheard, c.unreported)
		}
	}
}
