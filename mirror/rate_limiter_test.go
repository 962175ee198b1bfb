package mirror

import (
	"context"
	"math"
	"testing"
	"time"
)

// received returns the bytes that all sinks have received.
func (w *world) received() (sum uint64) {
	w.net.set(func() {
		for _, c := range w.net.conns {
			sum += c.in.count()
		}
	})
	return sum
}

// exact fails unless the throughput over span is within 5 % of rate.
func (w *world) exact(rate float64, span time.Duration) {
	w.t.Helper()
	before := w.received()
	time.Sleep(span)
	if got := float64(w.received()-before) / span.Seconds(); math.Abs(got-rate) > 0.05*rate {
		w.t.Errorf("received %.0f bytes per second, the limit is %.0f", got, rate)
	}
}

// tune adds a rate limiter to the link's settings.
func (w *world) tune(limiter *RateLimiter) {
	w.link.Tune(Tuning{Credit: w.cfg.Credit, Frame: w.cfg.Frame, Codec: w.cfg.Codec, Purse: limiter})
}

// A rate limit is set while the link catches up over a fast path with high latency, and is then changed and removed.
func TestRateLimitIsExact(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 16<<20, 256<<10
		w.net.delay = 40 * time.Millisecond
		w.write(4000, 2000)
		w.narrow(400_000)
	}, func(w *world) {
		limiter := new(RateLimiter)
		w.tune(limiter)
		time.Sleep(3 * time.Second)
		limiter.Set(100_000, 1)
		time.Sleep(time.Second)
		w.exact(100_000, 10*time.Second)
		sessions := w.link.Status().Sessions
		limiter.Set(160_000, 1)
		time.Sleep(time.Second)
		w.exact(160_000, 10*time.Second)
		if s := w.link.Status(); s.Sessions != sessions || s.Refused[CauseSilent] > 0 {
			t.Errorf("%d sessions instead of %d, refused %v", s.Sessions, sessions, s.Refused)
		}
		limiter.Set(0, 1)
		time.Sleep(time.Second)
		w.exact(400_000, 5*time.Second)
		w.caughtUp()
		w.equal()
	})
}

// Credit that was granted before the limit was set must not allow a burst.
func TestRateLimitPreventsBurstAfterIdle(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 16<<20, 256<<10
		w.write(10, 2000)
	}, func(w *world) {
		w.caughtUp()
		limiter := new(RateLimiter)
		w.tune(limiter)
		limiter.Set(100_000, 1)
		time.Sleep(time.Second)
		w.write(2000, 2000)
		w.exact(100_000, 10*time.Second)
		limiter.Set(10_000, 1)
		time.Sleep(time.Second)
		w.write(1, 100_000) // more than the limit allows in 10 s
		limiter.Set(400_000, 1)
		w.caughtUp()
		w.equal()
	})
}

// Several links together stay within the limit. The link with priority gets most of it until it has caught up, and the
// others still progress.
func TestLinksShareRateLimit(t *testing.T) {
	const links, rate = 4, 400_000
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 16<<20, 256<<10
		w.net.delay = 10 * time.Millisecond
		w.write(2400, 2000)
	}, func(w *world) {
		w.stopLink()
		<-w.linkDone
		limiter := new(RateLimiter)
		limiter.Set(rate, links)
		ctx, stop := context.WithCancel(context.Background())
		var all []*Link
		for i := range links {
			cfg := w.cfg
			cfg.Replicas = &memCluster{}
			link := NewLink(cfg)
			link.Tune(Tuning{Credit: cfg.Credit, Frame: cfg.Frame, Codec: cfg.Codec, Purse: limiter, First: i == 0})
			all = append(all, link)
			w.group.Go(func() { _ = link.Run(ctx) })
		}
		w.exact(rate, 10*time.Second)
		applied := func(i int) uint64 { return uint64(all[i].Status().Applied) }
		if first := applied(0); first < 1600 {
			t.Errorf("the link with priority has %d of 2400 entries after 10 s", first)
		}
		for i := 1; i < links; i++ {
			if applied(i) < 10 {
				t.Errorf("link %d has got %d entries in 10 s: it starves", i, applied(i))
			}
		}
		time.Sleep(5 * time.Second)
		w.exact(rate, 10*time.Second)
		if applied(0) != 2400 || applied(1) < 500 {
			t.Errorf("after 25 s the first has %d entries, another %d", applied(0), applied(1))
		}
		stop()
	})
}
