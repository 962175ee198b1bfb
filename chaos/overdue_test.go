package chaos

import (
	"testing"
	"time"
)

// overdue notes how late timers fire: time in which this machine did something else although a
// process was due. What is promised for a machine to itself is judged with it.
type overdue struct {
	stop chan struct{}
	done chan []lateness
}

// lateness is by how much the timer was late that was to fire at due.
type lateness struct {
	due time.Time
	by  time.Duration
}

func watchTimers() overdue {
	o := overdue{stop: make(chan struct{}), done: make(chan []lateness, 1)}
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

// most ends the watch, and says how much came together within any stretch of that length.
func (o overdue) most(stretch time.Duration) time.Duration {
	close(o.stop)
	return sumWithin(<-o.done, stretch)
}

func sumWithin(all []lateness, stretch time.Duration) (worst time.Duration) {
	var sum time.Duration
	first := 0
	for _, l := range all {
		for sum += l.by; l.due.Sub(all[first].due) > stretch; first++ {
			sum -= all[first].by
		}
		worst = max(worst, sum)
	}
	return worst
}

// keeps wants each of some times within a bound, but for what the machine was late meanwhile.
func (o overdue) keeps(t testing.TB, bound time.Duration, took ...time.Duration) {
	t.Helper()
	late := o.most(bound)
	for _, one := range took {
		if one > bound+late {
			t.Errorf("it took %s, and not at most %s; in such a time timers were late by %s in all, at worst", one, bound, late)
		}
	}
	t.Logf("it took %v, where %s are allowed; in such a time timers were late by %s in all, at worst", took, bound, late)
}

func TestLatenessOfAStretch(t *testing.T) {
	t.Parallel()
	at := func(second int, by time.Duration) lateness { return lateness{time.Unix(int64(second), 0), by} }
	all := []lateness{at(0, 5), at(1, 1), at(2, 3), at(3, 1), at(9, 6)}
	for stretch, want := range map[time.Duration]time.Duration{0: 6, time.Second: 6, 2 * time.Second: 9, time.Minute: 16} {
		if got := sumWithin(all, stretch); got != want {
			t.Errorf("within %s: %d, not %d", stretch, got, want)
		}
	}
	if sumWithin(nil, time.Second) != 0 {
		t.Error("nothing was late")
	}
}
