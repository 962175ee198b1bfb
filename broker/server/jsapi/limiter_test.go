package jsapi

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestUnansweredRequestHoldsItsSlotOnlyForTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter(1, time.Second)
		acquire := func(want time.Duration) (release func()) {
			t.Helper()
			began := time.Now()
			release, err := l.acquire(t.Context(), "INFO")
			if waited := time.Since(began); err != nil || waited != want {
				t.Fatalf("waited %s, want %s: %v", waited, want, err)
			}
			return release
		}
		acquire(0)()
		unanswered := acquire(0)
		acquire(time.Second)
		unanswered() // its slot already belongs to another request
		acquire(time.Second)()
	})
}
