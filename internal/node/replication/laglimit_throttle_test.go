package replication

import (
	"fmt"
	"testing"
	"time"

	"geomq/geo"
)

// Beyond the limit, new producers get the maximum delay even if there were no recent writes.
func TestThrottleUsesMaxDelayBeyondLimit(t *testing.T) {
	b := throttle{end: 61, copied: 10}
	for range 5 {
		if delay := b.step(61, 10, 50, time.Second); delay != maxDelay {
			t.Errorf("producers wait for %s", delay)
		}
	}
	for range 20 {
		b.step(61, 61, 50, time.Second)
	}
	if b.delay != 0 {
		t.Errorf("producers are delayed by %s without a backlog", b.delay)
	}
}

// For any mix of producers, the throttle converges on the replication rate with half of the limit free. It is released
// when links have spare capacity.
func TestThrottleConverges(t *testing.T) {
	for _, c := range []struct {
		carries, limit float64
		// Each client sends a batch of each messages and then waits. Together they write at most maxRate.
		clients, each, maxRate float64
	}{
		{8000, 2000, 1, 60, 25_000}, {8000, 80_000, 20, 60, 25_000}, {2000, 20_000, 50, 1, 20_000},
		{100, 200, 1, 1, 5000}, {500, 100_000, 200, 1, 3000},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			var b throttle
			var written, copied float64
			delays := []time.Duration{0, 0} // gateways apply a delay one second later
			second := func(carries float64) float64 {
				rate := min(c.maxRate, c.clients*c.each/(delays[len(delays)-2].Seconds()+c.clients*c.each/c.maxRate))
				written += rate
				copied = min(copied+carries, written)
				delays = append(delays, b.step(geo.Offset(written), geo.Offset(copied), int64(c.limit), time.Second))
				return written - copied
			}
			for range 400 {
				second(c.carries)
			}
			before := copied
			for range 100 {
				if backlog := second(c.carries); backlog > c.limit {
					t.Fatalf("the backlog is %.0f after %v", backlog, delays[len(delays)-5:])
				}
			}
			if carried := (copied - before) / 100; carried < 0.95*c.carries {
				t.Errorf("link throughput = %.0f/s, capacity %.0f", carried, c.carries)
			}
			for range 60 {
				second(2 * c.maxRate)
			}
			if b.delay != 0 {
				t.Errorf("producers still wait for %s", b.delay)
			}
		})
	}
}
