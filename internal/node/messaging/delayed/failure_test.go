package delayed

import (
	"errors"
	"testing"
	"time"
)

func TestFailureIsReportedUntilItExpires(t *testing.T) {
	var one failureState
	begin := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	if why, lasts := one.now(begin); why != "" || lasts != 0 {
		t.Errorf("initially: %q, for %s", why, lasts)
	}
	full := errors.New("the disk is full")
	for s := range 60 {
		if news := one.observe(full, begin.Add(time.Duration(s)*time.Second)); news != (s == 0) {
			t.Errorf("after %d s: new = %v", s, news)
		}
	}
	if why, lasts := one.now(begin.Add(time.Minute)); why != full.Error() || lasts != time.Minute {
		t.Errorf("after a minute: %q, for %s", why, lasts)
	}
	if why, _ := one.now(begin.Add(2 * time.Minute)); why != "" {
		t.Errorf("%q is still reported after it expired", why)
	}
	if !one.observe(full, begin.Add(2*time.Minute)) {
		t.Error("a recurring failure is not reported as new")
	}
}
