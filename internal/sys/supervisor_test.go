package sys

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestSuperviseFollowsItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards the variables below
		var events []string
		keys := []string{"a"}
		changed := make(chan struct{})
		record := func(event string) {
			mu.Lock()
			defer mu.Unlock()
			events = append(events, event)
		}
		set := func(next ...string) {
			mu.Lock()
			keys = next
			close(changed)
			changed = make(chan struct{})
			mu.Unlock()
			time.Sleep(time.Minute)
		}
		watch := func() ([]string, <-chan struct{}) {
			mu.Lock()
			defer mu.Unlock()
			return keys, changed
		}

		ctx, cancel := context.WithCancel(t.Context())
		var supervising sync.WaitGroup
		supervising.Go(func() {
			Supervise(ctx, watch, func(ctx context.Context, key string) {
				record("start " + key)
				<-ctx.Done()
				time.Sleep(time.Second)
				record("stop " + key)
			})
		})
		synctest.Wait()
		set("a", "b")
		set("b", "c")
		set("b")
		set("a", "b")
		set("a")
		cancel()
		supervising.Wait()

		want := []string{"start a", "start b", "stop a", "start c", "stop c", "start a", "stop b", "stop a"}
		if !slices.Equal(events, want) {
			t.Errorf("got %q, want %q", events, want)
		}
	})
}
