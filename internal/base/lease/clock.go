package lease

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

// BootClock returns the system clock that is best suited for leases.
func BootClock() Clock { return boot() }

// ManualClock is a fake clock for tests. The zero value reads 0.
type ManualClock struct{ now atomic.Int64 }

// Now returns the current reading.
func (m *ManualClock) Now() time.Duration { return time.Duration(m.now.Load()) }

// CountsSuspension returns true.
func (m *ManualClock) CountsSuspension() bool { return true }

// Advance moves the clock forward.
func (m *ManualClock) Advance(by time.Duration) { m.now.Add(int64(by)) }

// runtimeClock is Go's monotonic clock. It advances while the process is stopped, but on most systems not during system
// suspend.
type runtimeClock struct{ start time.Time }

func (c runtimeClock) Now() time.Duration   { return time.Since(c.start) }
func (runtimeClock) CountsSuspension() bool { return false }
