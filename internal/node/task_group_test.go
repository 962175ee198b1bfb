package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestTasksRunUntilTheirGroupStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		g := newTaskGroup(ctx, &sync.WaitGroup{}, nil)
		var finished atomic.Bool
		g.start(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
			finished.Store(true)
		})
		cancel()
		time.Sleep(time.Minute)
		if finished.Load() {
			t.Error("the task ended before the node could hand over")
		}
		g.stop()
		if !finished.Load() {
			t.Error("stop did not wait for the task")
		}
	})
}

func TestFirstTaskFailureIsReportedAndLaterOnesDoNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := make(chan error, 1)
		g := newTaskGroup(t.Context(), &sync.WaitGroup{}, failed)
		first := errors.New("first")
		for _, result := range []error{nil, first, errors.New("second")} {
			g.startCritical(func(context.Context) error { return result })
			synctest.Wait()
		}
		g.stop()
		if err := <-failed; !errors.Is(err, first) {
			t.Errorf("got %v, want %v", err, first)
		}
	})
}
