package mirror

import (
	"context"
	"sync"
	"time"
)

const (
	// creditRoundTrips is how many round trips a credit window should cover: one for the data, one until the source
	// learns of new credit, and the rest for entries waiting to be written.
	creditRoundTrips = 4
	// maxPooledCredit is the credit up to which a link borrows. Brokers disconnect a client that has 64 MiB pending.
	maxPooledCredit = 48 << 20
)

// CreditPool is a pool of credit that the links of a node share in addition to their own. A link borrows from it while it
// lags and the bandwidth-delay product of its path exceeds its own credit. A zero or nil CreditPool is empty.
type CreditPool struct {
	mu        sync.Mutex
	available uint64 // uncompressed bytes
}

// NewCreditPool returns a credit pool of the given number of uncompressed bytes.
func NewCreditPool(bytes uint64) *CreditPool { return &CreditPool{available: bytes} }

// resize changes a share of the pool to wanted, or to as much as is available, and returns its new size.
func (r *CreditPool) resize(share, wanted uint64) uint64 {
	if r == nil || share == wanted {
		return share
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.available += share
	share = min(wanted, r.available)
	r.available -= share
	return share
}

// updateCredit refreshes the sink's share of the credit pool.
func (s *sinkSession) updateCredit(ctx context.Context) {
	prev := s.borrowed
	if s.borrowed = s.pool.resize(prev, s.machine.wants(s.rate())); s.borrowed != prev {
		s.step(ctx, CreditBorrowed{s.borrowed})
	}
}

// rate estimates the throughput of the path in uncompressed bytes per second. Until two heartbeats have provided a
// measurement, it also considers the bytes received since the Welcome, once there are enough of them.
func (s *sinkSession) rate() float64 {
	path, received := s.machine.cfg.Pace, s.machine.received
	if path.rates[0] > 0 || received < s.machine.cfg.Credit/8 {
		return path.rate()
	}
	elapsed := max(time.Since(s.start)-s.welcome, time.Millisecond)
	return max(path.rate(), float64(received)/elapsed.Seconds())
}
