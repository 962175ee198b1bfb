package lease

import (
	"sync/atomic"
	"time"
)

// Guard reports whether a lease is currently held.
type Guard struct {
	clock Clock
	until atomic.Int64
}

// NewGuard returns a Guard that uses c and does not hold a lease yet.
func NewGuard(c Clock) *Guard { return &Guard{clock: c} }

// Valid reports whether the lease is held. See the package comment for the limits of this check.
func (g *Guard) Valid() bool { return g.clock.Now() < time.Duration(g.until.Load()) }

// Extend extends the lease to until, a reading of the guard's clock. It never shortens the lease.
func (g *Guard) Extend(until time.Duration) {
	for {
		old := g.until.Load()
		if int64(until) <= old || g.until.CompareAndSwap(old, int64(until)) {
			return
		}
	}
}

// Fence ends the lease at once.
func (g *Guard) Fence() { g.until.Store(0) }

// Remaining returns the remaining time of the lease, or 0 if it is not held.
func (g *Guard) Remaining() time.Duration {
	return max(time.Duration(g.until.Load())-g.clock.Now(), 0)
}
