package chaos

import (
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// timerMonitor measures scheduling delay by how late timers fire. Tests add it to latency bounds that assume an idle
// machine.
type timerMonitor struct {
	stop chan struct{}
	done chan []lateness
}

// lateness is the delay of a timer that was due at some time.
type lateness struct {
	due time.Time
	by  time.Duration
}

func watchTimers() timerMonitor {
	o := timerMonitor{stop: make(chan struct{}), done: make(chan []lateness, 1)}
	go func() {
		const every = 5 * time.Millisecond
		var all []lateness
		for {
			due := time.Now().Add(every)
			select {
			case <-o.stop:
				o.done <- all
				return
			case <-time.After(every):
				all = append(all, lateness{due, time.Since(due)})
			}
		}
	}()
	return o
}

// maxDelay stops the monitor and returns the largest total delay within any window of the given length.
func (o timerMonitor) maxDelay(window time.Duration) time.Duration {
	close(o.stop)
	return sumWithin(<-o.done, window)
}

func sumWithin(all []lateness, window time.Duration) (worst time.Duration) {
	var sum time.Duration
	first := 0
	for _, l := range all {
		for sum += l.by; l.due.Sub(all[first].due) > window; first++ {
			sum -= all[first].by
		}
		worst = max(worst, sum)
	}
	return worst
}

// checkWithin checks that each duration is within bound plus the scheduling delay.
func (o timerMonitor) checkWithin(t testing.TB, bound time.Duration, took ...time.Duration) {
	t.Helper()
	late := o.maxDelay(bound)
	for _, one := range took {
		if one > must.Bound(bound+late) {
			t.Errorf("took %s, want at most %s plus a scheduling delay of %s", one, bound, late)
		}
	}
	t.Logf("took %v; the bound is %s plus a scheduling delay of %s", took, bound, late)
}

func TestSumWithinWindow(t *testing.T) {
	t.Parallel()
	at := func(second int, by time.Duration) lateness { return lateness{time.Unix(int64(second), 0), by} }
	all := []lateness{at(0, 5), at(1, 1), at(2, 3), at(3, 1), at(9, 6)}
	for window, want := range map[time.Duration]time.Duration{0: 6, time.Second: 6, 2 * time.Second: 9, time.Minute: 16} {
		if got := sumWithin(all, window); got != want {
			t.Errorf("within %s: %d, not %d", window, got, want)
		}
	}
	if sumWithin(nil, time.Second) != 0 {
		t.Error("want 0 for no samples")
	}
}
