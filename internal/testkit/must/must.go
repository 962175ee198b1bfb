// Package must stops a test if a step fails or a condition does not come to hold.
//
//	file := must.Get(os.Open(name))(t)
//	must.NoError(t, file.Close())
//
// Its functions must be called from the test's goroutine. CI never retries their failures, so a test that waits for real nodes
// uses testkit.Await, which tells a late result from a missing one.
package must

import (
	"errors"
	"time"
)

// TB is the part of testing.TB that this package uses. The T of a property test implements it too.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// NoError stops the test if err is not nil.
func NoError(t TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatalf("%v", err)
	}
}

// Get returns a function that returns value, or stops the test if err is not nil. The test is passed separately because Go
// allows no other argument beside a call with two results.
func Get[T any](value T, err error) func(TB) T {
	return func(t TB) T {
		t.Helper()
		NoError(t, err)
		return value
	}
}

// Eventually polls until condition returns nil. After timeout it stops the test with the last error.
func Eventually(t TB, timeout time.Duration, condition func() error) {
	t.Helper()
	const minPause, maxPause = 2 * time.Millisecond, 20 * time.Millisecond
	deadline := time.Now().Add(timeout)
	for {
		began := time.Now()
		err := condition()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %s: %v", timeout, err)
		}
		time.Sleep(min(max(4*time.Since(began), minPause), maxPause)) // an expensive condition is polled less often
	}
}

// WaitFor is like Eventually for a boolean condition, which event describes.
func WaitFor(t TB, timeout time.Duration, event string, condition func() bool) {
	t.Helper()
	Eventually(t, timeout, func() error {
		if !condition() {
			return errors.New("still waiting for " + event)
		}
		return nil
	})
}
