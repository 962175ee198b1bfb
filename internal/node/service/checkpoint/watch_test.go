package checkpoint

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
)

func TestPollIsDueBeforeLogOutrunsCheckpoint(t *testing.T) {
	for _, c := range []struct {
		name  string
		count uint64 // current value; 10,000 at the last poll
		err   error
		ago   time.Duration
		again bool
		want  due
	}{
		{name: "no new messages", count: 10_000, want: notDue},
		{name: "growth within maxUnpolled", count: 10_000 + maxUnpolled, want: notDue},
		{name: "growth beyond maxUnpolled", count: 10_001 + maxUnpolled, want: growthDue},
		{name: "the server's counter was reset", count: 3, want: growthDue},
		{name: "the count is unavailable", err: errors.New("it is busy"), want: growthDue},
		{name: "a log was seen to grow", count: 10_000, again: true, want: growthDue},
		{name: "the idle interval has passed", count: 10_000, ago: idleInterval, want: idleDue},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := watch{at: time.Now().Add(-c.ago), count: 10_000}
			w.again.Store(c.again)
			if got := w.due(c.count, c.err); got != c.want {
				t.Errorf("%v, not %v", got, c.want)
			}
			if c.want != notDue && (time.Since(w.at) > time.Second/2 || w.count != c.count) {
				t.Error("the next poll is not relative to this one")
			}
		})
	}
}

// A log is not polled while its leader reports it, and each report is checkpointed on arrival.
func TestReportedLogIsNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards the next three
		log, asked, noted := WatchedLog{Tail: new(Tail), Reported: 10, ReportedAt: time.Now()}, 0, geo.Offset(0)
		log.Extent = func(context.Context) (geo.Extent, error) {
			mu.Lock()
			defer mu.Unlock()
			asked++
			return geo.Extent{Last: 40}, nil
		}
		const writing = 2 * time.Millisecond
		updates := make(chan struct{})
		go WatchTails(t.Context(), WatchConfig{
			Updates: updates,
			Open:    func() []WatchedLog { mu.Lock(); defer mu.Unlock(); return []WatchedLog{log} },
			Checkpoint: func(_ string, end geo.Offset, _ uint64) error {
				time.Sleep(writing)
				mu.Lock()
				defer mu.Unlock()
				noted = end
				return nil
			},
		})
		report := func(end geo.Offset, at time.Time) {
			mu.Lock()
			log.Reported, log.ReportedAt = end, at
			mu.Unlock()
			updates <- struct{}{}
			synctest.Wait()
		}
		after := func(span time.Duration, end geo.Offset, queries int) {
			t.Helper()
			time.Sleep(span)
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			if noted != end || asked != queries {
				t.Fatalf("checkpoint at %d after %d queries, want %d after %d", noted, asked, end, queries)
			}
		}
		after(10*clusterPollInterval+writing, 10, 0)
		report(20, time.Now())
		after(writing, 20, 0)
		report(25, time.Now())
		report(30, time.Now()) // while the checkpoint is being written
		after(clusterPollInterval/5, 30, 0)
		report(0, time.Time{}) // an update for other logs
		after(writing, 30, 0)
		after(clusterPollInterval, 40, 1)
	})
}

// TestPollIntervalLeavesTimeForCheckpoint checks the calculation in watch.go.
func TestPollIntervalLeavesTimeForCheckpoint(t *testing.T) {
	const peak, minHeadroom = 300_000, 50_000
	allowed := minHeadroom/2 + Margin
	grown := func(every time.Duration) int { return int(peak * every / time.Second) }
	for every, unnoticed := range map[time.Duration]int{pollInterval: 3 * maxUnpolled, max(clusterPollInterval, cluster.ReportInterval): 0} {
		slack := time.Duration(allowed-unnoticed-grown(every)) * time.Second / peak
		if slack < 100*time.Millisecond {
			t.Errorf("with an interval of %s, a checkpoint must be written within %s", every, slack)
		}
	}
}

func TestTailGrowthRate(t *testing.T) {
	var tail Tail
	now := time.Now()
	if grown, rate := tail.growth(1_000_000, now); grown != 0 || rate != 0 {
		t.Errorf("the first sample shows growth of %d, %d per second", grown, rate)
	}
	if grown, rate := tail.growth(1_030_000, now.Add(100*time.Millisecond)); grown != 30_000 || rate != 300_000 {
		t.Errorf("grown by %d, %d per second", grown, rate)
	}
	// Ten seconds later: the entries may have arrived in one burst.
	if grown, rate := tail.growth(1_060_000, now.Add(10*time.Second)); grown != 30_000 || rate != 120_000 {
		t.Errorf("grown by %d, %d per second", grown, rate)
	}
	// A delayed report arrives right before the next one.
	if grown, rate := tail.growth(1_063_000, now.Add(10*time.Second+time.Millisecond)); grown != 3_000 || rate != 30_000 {
		t.Errorf("grown by %d, %d per second", grown, rate)
	}
	if grown, rate := tail.growth(7, now.Add(11*time.Second)); grown != 0 || rate != 0 {
		t.Errorf("a log that lost its tail has grown by %d, %d per second", grown, rate)
	}
}

// Two replies arrive out of order.
func TestTailIgnoresOlderObservation(t *testing.T) {
	var tail Tail
	now := time.Now()
	tail.Observe(geo.Extent{Last: 20}, now)
	tail.Observe(geo.Extent{Last: 10}, now.Add(-time.Millisecond))
	if extent, ok := tail.seen(time.Minute); !ok || extent.Last != 20 {
		t.Errorf("%+v, %v", extent, ok)
	}
	if _, ok := tail.seen(time.Nanosecond); ok {
		t.Error("an old observation counts as recent")
	}
	tail.Reset()
	if _, ok := tail.seen(time.Minute); ok {
		t.Error("an observation survived the reset")
	}
}

func TestIdleLeaderIsPolledAtItsNextWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls atomic.Int32
		written := make(chan struct{})
		log := WatchedLog{Tail: new(Tail), Written: func() <-chan struct{} { return written }}
		log.Extent = func(context.Context) (geo.Extent, error) {
			polls.Add(1)
			return geo.Extent{}, nil
		}
		go WatchTails(t.Context(), WatchConfig{
			Open:       func() []WatchedLog { return []WatchedLog{log} },
			Checkpoint: func(string, geo.Offset, uint64) error { return nil },
		})
		expect := func(after time.Duration, want int32) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := polls.Load(); got != want {
				t.Fatalf("%d polls, want %d", got, want)
			}
		}
		expect(4*clusterPollInterval, 1)
		close(written)
		expect(clusterPollInterval, 2)
	})
}
