package later

import (
	"errors"
	"testing"
	"time"
)

// TestTroubleWithOneMessageIsTold while others are sent, until it is over.
func TestTroubleWithOneMessageIsTold(t *testing.T) {
	var one trouble
	begin := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	if why, lasts := one.now(begin); why != "" || lasts != 0 {
		t.Errorf("before there was any it is %q, for %s", why, lasts)
	}
	full := errors.New("the disk is full")
	for s := range 60 {
		if news := one.meet(full, begin.Add(time.Duration(s)*time.Second)); news != (s == 0) {
			t.Errorf("that it is news after %d s is %v", s, news)
		}
	}
	if why, lasts := one.now(begin.Add(time.Minute)); why != full.Error() || lasts != time.Minute {
		t.Errorf("after a minute it is %q, for %s", why, lasts)
	}
	if why, _ := one.now(begin.Add(2 * time.Minute)); why != "" {
		t.Errorf("%q is told when it is over", why)
	}
	if !one.meet(full, begin.Add(2*time.Minute)) {
		t.Error("trouble that comes back is no news")
	}
}
