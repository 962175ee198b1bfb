//go:build slow

package chaos

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"geomq/internal/sys"
)

// outageMeter finds the periods in which a counter of an application does not grow.
type outageMeter struct {
	what  string
	limit time.Duration
	read  func() int

	last    int
	since   time.Time // when the counter reached last
	longest time.Duration
	began   time.Time // of the longest period
}

func (m *outageMeter) sample(now time.Time) {
	if count := m.read(); count != m.last || m.since.IsZero() {
		m.last = count
		m.since = now
	}
	if outage := now.Sub(m.since); outage > m.longest {
		m.longest = outage
		m.began = m.since
	}
}

func (m *outageMeter) check() error {
	if m.longest <= m.limit {
		return nil
	}
	return fmt.Errorf("%s for %.1f s from %s on, and the limit is %s", m.what, m.longest.Seconds(), timeOfDay(m.began), m.limit)
}

// watchOutages measures the applications until the returned function is called, which fails the test if one was out of
// service for longer than the manual allows. During every fault of the mix and its recovery, each application has a
// region that could serve all its logs.
func (l *initLab) watchOutages() (check func()) {
	var meters []*outageMeter
	for _, app := range l.apps {
		publishing, processing := publishResumeTimeout, resumeTimeout
		if _, ok := app.(*rocketMQApp); ok {
			publishing, processing = rocketMQResumeTimeout, rocketMQResumeTimeout
		}
		meters = append(meters,
			&outageMeter{what: app.String() + " could not publish", limit: publishing, read: app.acknowledged},
			&outageMeter{what: app.String() + " had no message processed", limit: processing, read: func() int { return len(app.deliveries()) }},
		)
	}
	ctx, stop := context.WithCancel(l.t.Context())
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for sys.Sleep(ctx, 500*time.Millisecond) {
			for _, m := range meters {
				m.sample(time.Now())
			}
		}
	})
	return func() {
		stop()
		sampling.Wait()
		for _, m := range meters {
			if err := m.check(); err != nil {
				l.fail("I15: %v", err)
			}
		}
	}
}

func TestSlowOutageMeterReportsLongPauses(t *testing.T) {
	for _, c := range []struct {
		counts []int // one for each second
		fails  bool
	}{
		{[]int{1, 1, 1, 2, 2, 2, 3}, false},
		{[]int{1, 1, 1, 1, 2, 3}, true},
		{[]int{1, 2, 2, 2, 2}, true}, // it has not ended
	} {
		m := outageMeter{limit: 2 * time.Second}
		for second, count := range c.counts {
			m.read = func() int { return count }
			m.sample(time.Unix(int64(second), 0))
		}
		if err := m.check(); (err != nil) != c.fails {
			t.Errorf("the result for %v is %v", c.counts, err)
		}
	}
}
