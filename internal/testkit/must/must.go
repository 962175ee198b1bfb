// Package must stops a test if a step fails or a condition does not come to hold.
//
//	file := must.Get(os.Open(name))(t)
//	must.NoError(t, file.Close())
//
// Its functions must be called from the test's goroutine.
package must

import (
	"errors"
	"os"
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

// Timed reports whether tests check time bounds. GEOMQ_TIME_BOUNDS enables that, as in the full tier.
func Timed() bool { return os.Getenv("GEOMQ_TIME_BOUNDS") != "" }

// Bound returns the time that a test allows for a step which takes at most d on an idle machine. Unless Timed, that is a minute
// more, so that a slow machine fails no test, but a step that never ends still does.
func Bound(d time.Duration) time.Duration {
	if Timed() {
		return d
	}
	return d + time.Minute
}

// Eventually polls until condition returns nil. After Bound(timeout) it stops the test with the last error.
func Eventually(t TB, timeout time.Duration, condition func() error) {
	t.Helper()
	const minPause, maxPause = 2 * time.Millisecond, 20 * time.Millisecond
	timeout = Bound(timeout)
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
