package sys

import (
	"context"
	"math/rand/v2"
	"time"
)

// Sleep sleeps for d. It returns false as soon as ctx is cancelled.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// phase differs between processes, so that the nodes of a deployment do not act at the same instant.
var phase = rand.N(time.Minute)

// Tick is like Sleep, but returns at the next multiple of period, which may be immediately. Periodic tasks that use it
// share their wakeups, which are most of the CPU time of an idle process.
func Tick(ctx context.Context, period time.Duration) bool { return Sleep(ctx, UntilTick(period)) }

// UntilTick returns how long Tick would sleep.
func UntilTick(period time.Duration) time.Duration {
	return period - (time.Duration(time.Now().UnixNano())+phase)%period
}

// SkippedTicks returns how many ticks an idle task leaves out if it may run up to stretch times less often. The number is random, so that
// thousands of such tasks do not run in the same tick.
func SkippedTicks(stretch int) int { return stretch - 1 - rand.N((stretch+1)/2) }
