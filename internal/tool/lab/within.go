package lab

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrStuck means that a wait timed out.
var ErrStuck = errors.New("no progress")

// Timeout is how long Within retries.
const Timeout = 90 * time.Second

// Within retries until condition returns nil. After Timeout it returns ErrStuck with the last error.
func Within(ctx context.Context, what string, condition func(context.Context) error) error {
	err := Until(ctx, Timeout, func(ctx context.Context) error {
		once, done := context.WithTimeout(ctx, 2*time.Second)
		defer done()
		return condition(once)
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	return fmt.Errorf("%w: %s: %w", ErrStuck, what, err)
}

// Until retries until condition returns nil. After timeout it returns the last error.
func Until(ctx context.Context, timeout time.Duration, condition func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last error
	for {
		began := time.Now()
		err := condition(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil { // an error caused by the deadline is not informative
			last = err
		}
		select {
		case <-time.After(min(max(20*time.Millisecond, 4*time.Since(began)), time.Second)): // back off, because polling uses CPU too
		case <-ctx.Done():
			return fmt.Errorf("not within %s: %w", timeout, last)
		}
	}
}
