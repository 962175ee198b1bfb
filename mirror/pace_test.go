package mirror

import (
	"testing"
	"time"

	"geomq/geo/entry"
)

// write appends n entries of size random bytes each to the origin.
func (w *world) write(n, size int) {
	w.origin.change(func() {
		for range n {
			w.origin.last++
			w.origin.entries[w.origin.last] = entry.Entry{Offset: w.origin.last, Time: time.Now().UnixNano(), Subject: []byte("a"), Body: random(w.rand, size)}
		}
	})
}

// narrow limits the bandwidth towards the sink to rate bytes per second.
func (w *world) narrow(rate int) { w.net.set(func() { w.net.rate = rate }) }

// One frame of the configured size would take longer than three heartbeats.
func TestLinkCatchesUpOnSlowPath(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 16<<20, 256<<10
		w.write(1500, 2000)
		w.narrow(60_000)
	}, func(w *world) {
		w.within(5*time.Second, func() string {
			if w.replica() == nil || w.replica().end() < 50 {
				return "nothing comes"
			}
			return ""
		})
		w.within(52*time.Second, w.behind) // 3 MB take 50 s
		w.equal()
		if s := w.link.Status(); s.Sessions > 2 || s.Refused[CauseSilent] > 0 {
			t.Errorf("%d sessions, refused %v", s.Sessions, s.Refused)
		}
	})
}

// No other message arrives while the entry is in transit.
func TestLargeEntryOnSlowPath(t *testing.T) {
	inWorld(t, func(w *world) {
		w.write(100, 2000)
		w.write(1, 600_000)
		w.write(100, 2000)
		w.narrow(60_000)
	}, func(w *world) {
		w.within(25*time.Second, w.behind)
		w.equal()
		if s := w.link.Status(); s.Sessions > 2 {
			t.Errorf("%d sessions, refused %v", s.Sessions, s.Refused)
		}
	})
}

// Settings for a slow path must not limit the link permanently.
func TestLinkAdaptsToMoreBandwidth(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 16<<20, 256<<10
		w.net.delay = 40 * time.Millisecond
		w.write(200, 2000)
		w.narrow(60_000)
	}, func(w *world) {
		w.caughtUp()
		w.narrow(50_000_000)
		w.write(4_000, 2000)
		w.within(10*time.Second, w.behind)
		frames := w.link.Status().Frames
		w.write(2_500, 2000)
		w.within(time.Second, w.behind)
		if n := w.link.Status().Frames - frames; n > 100 {
			t.Errorf("5 MB took %d frames", n)
		}
	})
}

// The full credit is in flight when the bandwidth drops.
func TestLinkAdaptsToLessBandwidth(t *testing.T) {
	inWorld(t, func(w *world) { w.write(5000, 2000) }, func(w *world) {
		w.caughtUp()
		w.narrow(60_000)
		w.write(1000, 2000)
		w.within(40*time.Second, w.behind)
		w.equal()
		if s := w.link.Status(); s.Refused[CauseSilent] > 0 {
			t.Errorf("refused %v", s.Refused)
		}
	})
}
