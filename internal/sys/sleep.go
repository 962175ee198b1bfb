package sys

import (
	"context"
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
