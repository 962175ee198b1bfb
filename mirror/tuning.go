package mirror

import (
	"cmp"
	"context"
	"time"

	"geomq/geo"
)

// Tuning holds the settings that may change while a link runs.
type Tuning struct {
	Credit uint64 // maximum uncompressed bytes in flight
	Frame  int    // uncompressed bytes per frame
	Codec  Codec
	// Adaptive lets a link with Zstd send stored chunks while its path has room. They need less CPU time, but more bytes.
	Adaptive bool
	// Bank is the pool from which the link borrows when Credit limits its throughput. If it is nil, Credit is fixed.
	Bank *CreditPool
	// Purse is the rate limiter that the link shares with others, or nil for no limit. First gives the link priority
	// over those without it.
	Purse *RateLimiter
	First bool
}

// Tune changes the link's settings. Changing any of them except First and Frame restarts the session immediately.
func (l *Link) Tune(t Tuning) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for limiter, account := range l.accounts {
		limiter.setPriority(account, t.First)
	}
	prev := l.tuning
	l.tuning = t
	l.status.Credit = t.Credit
	l.status.Codec = t.Codec
	prev.First = t.First
	prev.Frame = t.Frame // the session reads it at its next heartbeat
	if prev != t {
		l.retuned.Notify()
	}
}

// accountAt returns the link's account at a rate limiter, which may be nil.
func (l *Link) accountAt(limiter *RateLimiter) *limiterAccount {
	l.mu.Lock()
	defer l.mu.Unlock()
	if limiter != nil && l.accounts[limiter] == nil {
		l.accounts[limiter] = &limiterAccount{priority: l.tuning.First}
	}
	return l.accounts[limiter]
}

// tuned returns the link's settings, and a channel that is closed when the session must restart with new ones.
func (l *Link) tuned() (Tuning, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tuning, l.retuned.Receive()
}

// limiterFor returns the rate limiter of a transfer from a holder. That is fallback, unless dialer has one for the holder's path.
func limiterFor(dialer Dialer, holder geo.Region, fallback *RateLimiter) *RateLimiter {
	if paths, ok := dialer.(interface{ Limiter(geo.Region) *RateLimiter }); ok {
		return cmp.Or(paths.Limiter(holder), fallback)
	}
	return fallback
}

// throttle tracks the bytes that a session has received and the rate limiter has not released. It is empty without a
// rate limit.
type throttle struct {
	limiter   *RateLimiter
	account   *limiterAccount
	allowance Allowance
	wire      uint64 // wire bytes received
	received  uint64 // uncompressed bytes of frames
	paid      uint64 // the part that has been released
	open      []byteCounts
	due       *time.Timer // fires when the first of open may be released
}

// byteCounts holds a session's counters after one or more messages.
type byteCounts struct{ wire, received uint64 }

// updateThrottle charges the bytes received since the last call, and tells the state machine how many are released.
func (s *sinkSession) updateThrottle(ctx context.Context) {
	b := &s.throttle
	if path, ok := s.conn.(*pathConn); ok {
		wire := path.count()
		if b.allowance.PerSec > 0 { // a new limit does not apply to the bytes before it
			b.limiter.charge(b.account, wire-b.wire)
		}
		b.wire = wire
	}
	debt, allowance := b.limiter.status(b.account)
	if received := s.machine.received; received > b.received {
		b.received = received
		b.open = append(b.open, byteCounts{b.wire, received})
		if allowance.PerSec > 0 && s.machine.waitsForPath() {
			b.limiter.reserve(b.account)
		}
	}
	prev := b.paid
	if debt == 0 {
		b.paid, b.open = b.received, b.open[:0]
	}
	for len(b.open) > 0 && b.open[0].wire+debt <= b.wire {
		b.paid, b.open = b.open[0].received, b.open[1:]
	}
	if len(b.open) > 0 {
		wait := float64(b.open[0].wire+debt-b.wire) / float64(allowance.PerSec)
		b.due.Reset(min(time.Duration(wait*float64(time.Second))+time.Millisecond, maxLimiterPoll))
	}
	released := allowance.PerSec > 0 && b.paid != prev
	if allowance != b.allowance || released {
		b.allowance = allowance
		s.step(ctx, Allowed{b.paid, allowance})
	}
}
