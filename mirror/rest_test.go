package mirror

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// restingWorld has a link that may rest, and the queries that a node sends for it.
type restingWorld struct {
	observer
	messages atomic.Int64 // of the link, in both directions
	silent   atomic.Bool  // queries get no answer
}

func (r *restingWorld) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	if r.silent.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return r.observer.Ask(ctx, to, request)
}

func inRestingWorld(t *testing.T, setup func(*world), test func(*restingWorld)) {
	t.Parallel()
	r := new(restingWorld)
	inWorld(t, func(w *world) {
		r.world = w
		w.cfg.Stretch = func() int { return maxStretch }
		w.net.sent = func(bool, []byte) { r.messages.Add(1) }
		if setup != nil {
			setup(w)
		}
	}, func(w *world) {
		ctx, stop := context.WithCancel(w.t.Context())
		var querying sync.WaitGroup
		defer querying.Wait()
		defer stop()
		querying.Go(func() {
			for sys.Sleep(ctx, time.Second) {
				queryCtx, cancel := context.WithTimeout(ctx, 2*time.Second)
				_ = QueryEnds(queryCtx, r, "us-east", []*Link{w.link}) // a failure shows in the status
				cancel()
			}
		})
		w.origin.publish(w.rand, 10)
		w.caughtUp()
		test(r)
	})
}

func (r *restingWorld) awaitResting(want bool, limit time.Duration) {
	r.t.Helper()
	r.within(limit, func() string {
		if r.link.Status().Resting != want {
			return fmt.Sprintf("want resting: %t", want)
		}
		return ""
	})
}

func (r *restingWorld) wantOneSession() {
	r.t.Helper()
	if s := r.link.Status(); s.Sessions != 1 || s.State != StateStreaming {
		r.t.Errorf("the link is %s after %d sessions, which have ended with %v", s.State, s.Sessions, s.Refused)
	}
}

func TestIdleLinkRestsAndStaysFresh(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		time.Sleep(20 * time.Second)
		before := r.messages.Load()
		for range 1000 {
			time.Sleep(100 * time.Millisecond)
			s := r.link.Status()
			if !s.Resting || !s.Fresh || time.Since(s.HeadAt) > time.Second || time.Since(s.Heard.At) > time.Second {
				t.Fatalf("resting: %t, fresh: %t, and the head is %s old", s.Resting, s.Fresh, time.Since(s.HeadAt))
			}
		}
		if sent := r.messages.Load() - before; sent > 40 {
			t.Errorf("%d messages in 100 s", sent)
		}
		r.wantOneSession()
	})
}

func TestEntryEndsRestWithoutDelay(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		for i := range 40 { // in every phase of both sides' timers
			r.awaitResting(true, 15*time.Second)
			time.Sleep(time.Duration(i) * 730 * time.Millisecond)
			r.origin.publish(r.rand, 100)
			r.within(5*time.Millisecond, r.behind)
			r.awaitResting(false, time.Millisecond)
		}
		r.sealed()
		r.equal()
		r.wantOneSession()
	})
}

func TestRestingLinkLeavesASilentOrigin(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		r.awaitResting(true, 15*time.Second)
		r.silent.Store(true)
		r.net.set(func() { r.net.hole = true })
		time.Sleep(peerTimeout(time.Second) + time.Millisecond)
		if r.link.Status().Fresh {
			t.Error("the head is still fresh")
		}
		r.within(5*time.Second, func() string {
			if r.link.Status().State == StateStreaming {
				return "the session continues"
			}
			return ""
		})
	})
}

func TestHealthyLinkStaysFreshWhileQueriesFail(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		r.awaitResting(true, 15*time.Second)
		r.silent.Store(true)
		fresh := 0
		for range 100 {
			time.Sleep(time.Second)
			if r.link.Status().Fresh {
				fresh++
			}
		}
		if fresh < 75 {
			t.Errorf("the head was fresh in %d of 100 samples", fresh)
		}
		r.wantOneSession()
	})
}

func TestSourceThatFailsDuringRestIsReplacedOnceTheLogGrows(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		time.Sleep(20 * time.Second)
		old := r.net.conns[0]
		r.net.set(func() {
			r.net.fault = func(toSink bool, _ []byte) fault {
				if toSink && !old.out.closed() && len(r.net.conns) == 1 {
					return drop
				}
				return pass
			}
		})
		r.origin.publish(r.rand, 1)
		r.within(7*time.Second, r.behind)
	})
}

func TestWrongAnswerOnlyInterruptsRest(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		for i := range 20 {
			r.awaitResting(true, 15*time.Second)
			time.Sleep(time.Duration(i) * 730 * time.Millisecond)
			if err := QueryEnds(t.Context(), endReporter{Ended{Shut: true}}, "us-east", []*Link{r.link}); err != nil {
				t.Fatal(err)
			}
			r.awaitResting(false, time.Millisecond)
		}
		r.wantOneSession()
	})
}

func TestRestingLinkFollowsRetention(t *testing.T) {
	inRestingWorld(t, nil, func(r *restingWorld) {
		time.Sleep(20 * time.Second)
		r.origin.cut(6)
		r.within(maxStretch*time.Second+time.Millisecond, func() string {
			if first := r.replica().start(); first != 6 {
				return fmt.Sprintf("the replica begins at %d", first)
			}
			return ""
		})
		r.wantOneSession()
	})
}

func TestLinkOfConfirmedLogDoesNotRest(t *testing.T) {
	var watched atomic.Bool
	var reconfigured sys.Notifier
	setup := func(w *world) {
		w.net.sources.Watches = func(geo.CommitLog) bool { return watched.Load() }
		w.net.sources.Reconfigured = reconfigured.Receive
	}
	inRestingWorld(t, setup, func(r *restingWorld) {
		time.Sleep(20 * time.Second)
		r.awaitResting(true, 0)
		watched.Store(true)
		reconfigured.Notify()
		r.awaitResting(false, time.Second+time.Millisecond)
		time.Sleep(time.Minute)
		r.awaitResting(false, 0)
		r.wantOneSession()
	})
}

func TestLinkRestsOnlyIfItsSinkAllowsThat(t *testing.T) {
	inRestingWorld(t, func(w *world) { w.cfg.Stretch = nil }, func(r *restingWorld) {
		r.net.set(func() {
			r.net.sent = func(_ bool, data []byte) {
				if Kind(data[0]) == kindRestingBeat {
					t.Error("a sink of 0.5.0 would end the session")
				}
			}
		})
		time.Sleep(time.Minute)
		r.wantOneSession()
	})
}
