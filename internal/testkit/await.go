package testkit

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"geomq/internal/tool/lab"

	"geomq/internal/testkit/must"
)

// RequestTimeout is the timeout for a request that must succeed. The defaults of nats.go are too short for a busy machine.
const RequestTimeout = 30 * time.Second

// gracePeriod is how long Await continues after its time bound, to distinguish a late result from a missing one.
const gracePeriod = time.Minute

// Await waits until condition returns nil. If that takes longer than must.Bound(bound), the test fails and continues. If the
// condition does not hold a minute after bound, the test stops with the last error.
func Await(t testing.TB, bound time.Duration, condition func(ctx context.Context) error) {
	t.Helper()
	if err := Eventually(t, bound, condition); err != nil {
		t.Fatal(err)
	}
}

// Eventually is like Await, but returns an error that wraps the condition's last one instead of stopping the test.
func Eventually(t testing.TB, bound time.Duration, condition func(ctx context.Context) error) error {
	t.Helper()
	began := time.Now()
	late := lab.Until(t.Context(), bound, condition)
	if late == nil {
		return nil
	}
	// An attempt whose request was lost has blocked until the bound, so the grace period begins with a new attempt.
	if err := lab.Until(t.Context(), gracePeriod, condition); err != nil {
		return fmt.Errorf("not within %s: %w", bound+gracePeriod, errors.Unwrap(err))
	}
	if took := time.Since(began); took > must.Bound(bound) {
		t.Errorf("missed a time bound: the condition held after %s, but %v", took.Round(time.Millisecond), late)
	}
	return nil
}
