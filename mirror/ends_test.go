package mirror

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
)

// observer knows when each entry was acknowledged and when it became readable at the replica. It compares that with the
// lag that the link reports.
type observer struct {
	*world
	trip         time.Duration // round-trip time of a query
	unresponsive bool          // the origin answers no queries
}

// Ask implements Querier.
func (o *observer) Ask(ctx context.Context, _ geo.Region, request []byte) ([]byte, error) {
	time.Sleep(o.trip / 2)
	if o.unresponsive {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	sources := Sources{Region: o.net.sources.Region, Holder: o.net.sources.Holder, Log: o.net.sources.Log, Ready: o.net.sources.Ready}
	sources.Ended = func(context.Context, geo.CommitLog) (geo.Offset, time.Time, bool) {
		return o.origin.end(), time.Now(), true
	}
	answer := sources.Answer(ctx, request)
	time.Sleep(o.trip / 2)
	return answer, nil
}

// truth returns the age of the oldest entry that the replica is missing, or 0.
func (o *observer) truth() time.Duration {
	next := geo.Offset(1)
	if r := o.replica(); r != nil {
		next = r.end() + 1
	}
	if next > o.origin.end() {
		return 0
	}
	e := o.origin.at(next)
	return time.Since(time.Unix(0, e.Time))
}

// watch queries every second, writes rate entries per second, and checks the reported lag for the given time.
func (o *observer) watch(length time.Duration, rate int, bounded bool) {
	o.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	var queryCtx sync.WaitGroup
	defer queryCtx.Wait()
	defer stop()
	queryCtx.Go(func() {
		for ctx.Err() == nil {
			queryCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
			_ = QueryEnds(queryCtx, o, "us-east", []*Link{o.link}) // a failure shows in the lag
			cancel()
			time.Sleep(time.Second)
		}
	})
	for start := time.Now(); time.Since(start) < length; time.Sleep(50 * time.Millisecond) {
		if o.rand.IntN(20) < rate {
			o.write(max(1, rate/20), 1000)
		}
		s, truth, answered := o.link.Status(), o.truth(), time.Since(start) > time.Second
		if answered && s.Asked.IsZero() || !s.Asked.IsZero() && s.Age < truth || answered && bounded && s.Age > truth+2*time.Second+o.trip {
			o.t.Errorf("after %s the lag is %s, the link reports %s, queried %s ago", time.Since(start), truth, s.Age, time.Since(s.Asked))
			return
		}
	}
}

// endReporter answers queries for a log's last offset in place of its origin.
type endReporter struct{ Ended }

func (r endReporter) Ask(_ context.Context, to geo.Region, _ []byte) ([]byte, error) {
	return json.Marshal(HolderState{Region: to, Ends: []*Ended{&r.Ended}})
}

func TestPausedLinkRemembersTheBacklogOfAWipedOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := NewLink(LinkConfig{Holders: []geo.Region{"us-east"}})
		link.status.Applied = 10
		link.lastHeartbeat = lastHeartbeat{at: time.Now(), head: Head{Last: 10}}
		for _, answer := range []Ended{{Last: 910}, {Last: 0, Shut: true}, {Last: 50_000, Shut: true}, {Last: 10}} {
			time.Sleep(time.Second)
			if err := QueryEnds(t.Context(), endReporter{answer}, "us-east", []*Link{link}); err != nil {
				t.Fatal(err)
			}
			s := link.Status()
			if missing := s.LastHeartbeat().Beyond(10); s.End != 910 || missing != 900 {
				t.Errorf("after %+v, the log ended at %d, and %d entries are missing", answer, s.End, missing)
			}
		}
	})
}

func TestLagIsAgeOfOldestMissingEntry(t *testing.T) {
	t.Parallel()
	o := &observer{trip: 80 * time.Millisecond}
	inWorld(t, func(w *world) { o.world = w }, func(w *world) {
		o.watch(10*time.Second, 0, true) // idle
		o.watch(10*time.Second, 40, true)
		w.narrow(20_000)
		o.watch(time.Minute, 40, true) // twice the path's bandwidth
		w.restartLink()
		o.watch(10*time.Second, 5, true)
		w.narrow(0)
		w.net.set(func() { w.net.hole = true }) // only the link; queries still pass
		o.watch(20*time.Second, 5, true)
		o.watch(3*time.Second, 0, true)
		if s := o.link.Status(); s.End != w.origin.end() || s.EndAt.IsZero() {
			t.Errorf("without a session, the link knows offset %d of %d", s.End, w.origin.end())
		}
		o.unresponsive = true
		o.watch(20*time.Second, 5, false)
		w.net.set(func() { w.net.hole = false })
		o.unresponsive = false
		time.Sleep(10 * time.Second)
		o.watch(10*time.Second, 5, true)
	})
}

// The link does not reconnect repeatedly, and resumes as soon as it learns that the log is open.
func TestLinkWaitsForOriginRecovery(t *testing.T) {
	o, open := &observer{}, atomic.Bool{}
	inWorld(t, func(w *world) {
		o.world = w
		w.net.sources.Ready = func(geo.CommitLog) bool { return open.Load() }
	}, func(w *world) {
		w.origin.publish(w.rand, 10)
		query := func() string {
			if err := QueryEnds(context.Background(), o, "us-east", []*Link{o.link}); err != nil {
				return err.Error()
			}
			return w.behind()
		}
		for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(time.Second) {
			query()
		}
		w.net.set(func() {
			if w.net.dials > 2 { // it may have tried before the first reply
				t.Errorf("the link connected %d times to an origin that reported that it is not open", w.net.dials)
			}
		})
		open.Store(true)
		w.within(200*time.Millisecond, query)
	})
}

// Dropping samples does not change the result.
func TestEndHistoryMatchesFullHistory(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var kept endHistory
		var all []endSample
		now, last, applied := time.Now(), geo.Offset(0), geo.Offset(0)
		for range 50 {
			now, last = now.Add(time.Second), last+geo.Offset(r.IntN(3))
			applied = max(applied, last-min(last, geo.Offset(r.IntN(5))))
			e := endSample{now.Add(-time.Duration(r.IntN(3000)) * time.Millisecond), last} // a relay's sample may be stale
			all, kept = append(all, e), kept.add(e, applied)
			var want time.Time
			for _, e := range all {
				if e.last <= applied && e.at.After(want) {
					want = e.at
				}
			}
			if lag, known := kept.lag(applied, now); known == want.IsZero() || known && lag != now.Sub(want) {
				t.Fatalf("%v, %t, want %v; kept %v", lag, known, now.Sub(want), kept)
			}
		}
	}
}

// If too few samples are kept, the origin is queried instead.
func TestEndHistoryIsBounded(t *testing.T) {
	var e endHistory
	start := time.Now()
	for i := range 86400 {
		e = e.add(endSample{start.Add(time.Duration(i) * time.Second), geo.Offset(10 * i)}, 10)
	}
	if len(e) > maxEndSamples {
		t.Errorf("%d are kept", len(e))
	}
	now := start.Add(24 * time.Hour)
	if lag, _ := e.lag(15, now); lag != now.Sub(start)-time.Second || e.imprecise(15) {
		t.Errorf("%s, imprecise: %t", lag, e.imprecise(15))
	}
	if lag, known := e.lag(400_005, now); !known || lag < now.Sub(start.Add(40_001*time.Second)) || !e.imprecise(400_005) {
		t.Errorf("%s, imprecise: %t", lag, e.imprecise(400_005))
	}
}
