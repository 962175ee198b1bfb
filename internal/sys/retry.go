package sys

import (
	"context"
	"time"
)

// Backoff is an exponential backoff without jitter. It is not safe for concurrent use, but copies are independent.
type Backoff struct {
	// The delay starts at Min and doubles up to Max. If Max is zero, the delay is always Min.
	Min, Max time.Duration

	next time.Duration // zero before the first delay
}

// Next returns the delay before the next attempt, and doubles the one after it.
func (b *Backoff) Next() time.Duration {
	delay := max(b.next, b.Min)
	b.next = min(2*delay, b.Max)
	return delay
}

// Reset makes the next delay Min again.
func (b *Backoff) Reset() { b.next = 0 }

// Retry calls attempt until it succeeds or retryable rejects its error, and sleeps for the backoff between the calls.
// It returns the result of the last attempt, also when ctx is cancelled. The first attempt is made at once, even if ctx
// is already cancelled.
func Retry(ctx context.Context, backoff Backoff, retryable func(error) bool, attempt func() error) error {
	for {
		err := attempt()
		if err == nil || !retryable(err) {
			return err
		}
		if !Sleep(ctx, backoff.Next()) {
			return err
		}
	}
}

// Poll calls done until it returns true, and sleeps for interval between the calls. Like Sleep, it returns false as soon
// as ctx is cancelled. The first call is made at once, even if ctx is already cancelled.
func Poll(ctx context.Context, interval time.Duration, done func() bool) bool {
	for !done() {
		if !Sleep(ctx, interval) {
			return false
		}
	}
	return true
}
