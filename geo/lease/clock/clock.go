package clock

import (
	"sync/atomic"
	"time"
)

// Clock measures the time since an arbitrary fixed point.
type Clock interface {
	// Now never decreases.
	Now() time.Duration
	// CountsSuspension reports whether Now advances while the system is suspended.
	CountsSuspension() bool
}

// Boot returns the system clock that is best suited for leases.
func Boot() Clock { return boot() }

// Manual is a fake clock for tests. The zero value reads 0.
type Manual struct{ now atomic.Int64 }

// Now returns the current reading.
func (m *Manual) Now() time.Duration { return time.Duration(m.now.Load()) }

// CountsSuspension returns true.
func (m *Manual) CountsSuspension() bool { return true }

// Advance moves the clock forward.
func (m *Manual) Advance(by time.Duration) { m.now.Add(int64(by)) }

// runtimeClock is Go's monotonic clock. It advances while the process is stopped, but on most systems not during system
// suspend.
type runtimeClock struct{ start time.Time }

func (a runtimeClock) Now() time.Duration   { return time.Since(a.start) }
func (runtimeClock) CountsSuspension() bool { return false }
