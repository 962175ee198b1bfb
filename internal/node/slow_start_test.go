package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkersStartAsFastAsTheCPUAllows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = unpacedStarts + 10*startBurst
		var busy atomic.Bool
		busy.Store(true)
		starts := &slowStart{isQueued: busy.Load}
		var started atomic.Int64
		for i := range workers {
			await := starts.next()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if i == workers-2 { // its log is dropped, which must not keep the last one waiting
				cancel()
			}
			go func() {
				await(ctx)
				started.Add(1)
			}()
		}
		for _, step := range []struct {
			busy bool
			time time.Duration
			want int64
		}{
			{true, maxBurstDelay / 2, unpacedStarts + 2},
			{true, maxBurstDelay, unpacedStarts + startBurst + 2},
			{false, maxBurstDelay / 2, workers},
		} {
			busy.Store(step.busy)
			time.Sleep(step.time)
			if got := started.Load(); got != step.want {
				t.Fatalf("%d workers have started, want %d", got, step.want)
			}
		}
	})
}
