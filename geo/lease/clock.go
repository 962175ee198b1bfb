package lease

import (
	"time"
)

// Clock measures the time since an arbitrary fixed point.
type Clock interface {
	// Now never decreases.
	Now() time.Duration
}

// BootClock returns the system clock that is best suited for leases.
func BootClock() Clock { return boot() }

// runtimeClock is Go's monotonic clock. It advances while the process is stopped, but on most systems not during system
// suspend.
type runtimeClock struct{ start time.Time }

func (c runtimeClock) Now() time.Duration { return time.Since(c.start) }
