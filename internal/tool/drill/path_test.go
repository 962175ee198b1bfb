package drill

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutageSpansRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errTimeout := errors.New("timeout")
		start := time.Now()
		down := time.Now().Add(time.Second)
		up := down.Add(22 * time.Second)
		p := &prober{attempt: func(context.Context, string) error {
			if now := time.Now(); now.Before(down) || !now.Before(up) {
				return nil
			}
			time.Sleep(5 * time.Second)
			return errTimeout
		}}
		stop, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.run(t.Context(), stop, "id", 100*time.Millisecond)

		time.Sleep(10 * time.Second)
		if err := p.check(start); !errors.Is(err, errTimeout) {
			t.Errorf("during the outage, check returned %v", err)
		}
		time.Sleep(30 * time.Second)
		if err := p.check(up); err != nil {
			t.Errorf("after the outage, check returned %v", err)
		}
		if path, _ := p.result(); path.RTOSeconds != 25.5 || path.Errors != 5 {
			t.Errorf("got %+v, want five timeouts in 25.5 s", path)
		}
	})
}
