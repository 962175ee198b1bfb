package unreplicated

import (
	"fmt"
	"testing"
	"time"

	"geomq/geo"
)

// Beyond the limit, new producers get the maximum delay even if there were no recent writes.
func TestABrakeHoldsBeyondTheLimit(t *testing.T) {
	b := brake{end: 61, copied: 10}
	for range 5 {
		if hold := b.step(61, 10, 50, time.Second); hold != longestHold {
			t.Errorf("producers wait for %s", hold)
		}
	}
	for range 20 {
		b.step(61, 61, 50, time.Second)
	}
	if b.hold != 0 {
		t.Errorf("all is replicated, and producers wait for %s", b.hold)
	}
}

// For any mix of producers, the throttle converges on the replication rate with half of the limit free. It is released
// when links have spare capacity.
func TestABrakeSettles(t *testing.T) {
	for _, c := range []struct {
		carries, limit float64
		// Each client sends a batch of each messages and then waits. Together they write at most maxRate.
		clients, each, most float64
	}{
		{8000, 2000, 1, 60, 25_000}, {8000, 80_000, 20, 60, 25_000}, {2000, 20_000, 50, 1, 20_000},
		{100, 200, 1, 1, 5000}, {500, 100_000, 200, 1, 3000},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var b brake
			var written, copied float64
			holds := []time.Duration{0, 0} // gateways apply a delay one second later
			second := func(carries float64) float64 {
				rate := min(c.most, c.clients*c.each/(holds[len(holds)-2].Seconds()+c.clients*c.each/c.most))
				written += rate
				copied = min(copied+carries, written)
				holds = append(holds, b.step(geo.Offset(written), geo.Offset(copied), int64(c.limit), time.Second))
				return written - copied
			}
			for range 400 {
				second(c.carries)
			}
			before := copied
			for range 100 {
				if lacks := second(c.carries); lacks > c.limit {
					t.Fatalf("the backlog is %.0f after %v", lacks, holds[len(holds)-5:])
				}
			}
			if carried := (copied - before) / 100; carried < 0.95*c.carries {
				t.Errorf("links carry %.0f/s, and could carry %.0f", carried, c.carries)
			}
			for range 60 {
				second(2 * c.most)
			}
			if b.hold != 0 {
				t.Errorf("producers still wait for %s", b.hold)
			}
		})
	}
}
