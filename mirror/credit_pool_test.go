package mirror

import (
	"fmt"
	"testing"
	"time"
)

// longPath sets up a path on which the credit lasts for a fraction of a round trip.
func longPath(w *world) {
	w.cfg.Frame = 64 << 10
	w.net.delay = 100 * time.Millisecond
	w.write(12_000, 2000)
}

// A link borrows credit to transfer 24 MB and returns it afterwards.
func TestLinkBorrowsCreditOnHighLatencyPath(t *testing.T) {
	t.Parallel()
	caughtUp := func(pool *CreditPool) (elapsed time.Duration) {
		inWorld(t, longPath, func(w *world) {
			w.link.Tune(Tuning{Credit: w.cfg.Credit, Frame: w.cfg.Frame, Codec: w.cfg.Codec, Bank: pool})
			start, peak := time.Now(), uint64(0)
			w.within(30*time.Second, func() string {
				s := w.link.Status()
				peak = max(peak, s.Credit)
				if s.Used > s.Credit {
					t.Errorf("%d bytes are in flight with a credit of %d", s.Used, s.Credit)
				}
				return w.behind()
			})
			elapsed = time.Since(start)
			if borrowed := peak > w.cfg.Credit; borrowed != (pool != nil) {
				t.Errorf("up to %d bytes were allowed in flight with a credit of %d", peak, w.cfg.Credit)
			}
			w.within(time.Second, func() string {
				if s := w.link.Status(); s.Credit != w.cfg.Credit || s.State != StateStreaming {
					return fmt.Sprintf("%s, with a credit of %d bytes", s.State, s.Credit)
				}
				return ""
			})
			w.equal()
		})
		return elapsed
	}
	pool := NewCreditPool(8 << 20)
	alone, borrowed := caughtUp(nil), caughtUp(pool)
	if 2*borrowed > alone {
		t.Errorf("catching up took %s with a credit pool, %s without", borrowed, alone)
	}
	if pool.available != 8<<20 {
		t.Errorf("%d bytes are left of %d", pool.available, 8<<20)
	}
}

// The link is stopped while it is catching up.
func TestStoppedLinkReturnsBorrowedCredit(t *testing.T) {
	pool := NewCreditPool(1 << 20)
	inWorld(t, longPath, func(w *world) {
		w.link.Tune(Tuning{Credit: w.cfg.Credit, Frame: w.cfg.Frame, Codec: w.cfg.Codec, Bank: pool})
		w.within(10*time.Second, func() string {
			if s := w.link.Status(); s.Credit != 2<<20 {
				return fmt.Sprintf("the credit is %d bytes", s.Credit)
			}
			return ""
		})
		if w.behind() == "" {
			t.Error("the link has already caught up")
		}
	})
	if pool.available != 1<<20 {
		t.Errorf("%d bytes are left of %d", pool.available, 1<<20)
	}
}

func TestCreditPoolIsNotOverdrawn(t *testing.T) {
	r := NewCreditPool(100)
	a, b := r.resize(0, 60), r.resize(0, 60)
	if a != 60 || b != 40 {
		t.Errorf("a pool of 100 bytes granted %d and %d", a, b)
	}
	if a, b = r.resize(a, 0), r.resize(b, 60); a != 0 || b != 60 {
		t.Errorf("the first link kept %d, the second has %d", a, b)
	}
}
