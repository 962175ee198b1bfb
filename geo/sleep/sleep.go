// Package sleep provides a cancellable sleep.
package sleep

import (
	"context"
	"time"
)

// For sleeps for d. It returns false as soon as ctx is cancelled.
func For(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
