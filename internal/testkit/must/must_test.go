package must

import (
	"fmt"
	"io"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a TB that records its failure.
type recorder struct{ failure string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestOnlyErrorsAndTimeoutsStopTheTest(t *testing.T) {
	replyAfter := func(delay time.Duration) func(TB) {
		return func(t TB) {
			began := time.Now()
			WaitFor(t, time.Second, "a reply", func() bool { return time.Since(began) >= delay })
		}
	}
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			step   func(TB)
			bounds string
			want   string
		}{
			"value":                {func(t TB) { Get(1, nil)(t) }, "1", ""},
			"error":                {func(t TB) { Get(1, io.EOF)(t) }, "1", "EOF"},
			"in time":              {replyAfter(990 * time.Millisecond), "1", ""},
			"late":                 {replyAfter(1010 * time.Millisecond), "1", "not within 1s: still waiting for a reply"},
			"late without bounds":  {replyAfter(time.Minute), "", ""},
			"never without bounds": {replyAfter(time.Hour), "", "not within 1m1s: still waiting for a reply"},
		} {
			t.Setenv("GEOMQ_TIME_BOUNDS", c.bounds)
			var r recorder
			var running sync.WaitGroup
			running.Go(func() { c.step(&r) })
			running.Wait()
			if r.failure != c.want {
				t.Errorf("%s: got the failure %q, want %q", name, r.failure, c.want)
			}
		}
	})
}
