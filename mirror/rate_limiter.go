package mirror

import (
	"sync"
	"time"

	"geomq/internal/sys"
)

const (
	// minNormalShare is the fraction of the rate that is reserved for links without priority.
	minNormalShare = 0.05
	// reservationTime is how long a backlogged link keeps its priority without receiving a frame.
	reservationTime = time.Second
	// maxDebtTime is how far a link may run ahead of the rate, so that the limiter is never idle: about two frames.
	maxDebtTime = 3 * frameTime / 2
	// maxLimiterPoll is the longest interval at which a link checks how much of its debt has been released.
	maxLimiterPoll = 50 * time.Millisecond
)

// RateLimiter is a rate limiter for the combined bandwidth of the links that share it. Received bytes are recorded as a debt,
// which is paid off at the configured rate, and only then is new credit granted. The backpressure therefore stops the
// source's frames without delaying heartbeats. Links with a debt share the rate equally, except for those with
// priority. A zero or nil RateLimiter sets no limit.
type RateLimiter struct {
	changed sys.Notifier // notified by Set

	mu      sync.Mutex // guards the fields below
	rate    float64    // wire bytes per second; 0 means no limit
	links   float64    // number of links that share the rate, with or without a debt
	at      time.Time  // time of the last refill
	waiting map[*limiterAccount]bool
	// Until reservedUntil, links without priority get only minNormalShare, even if the rest of the rate is unused.
	reservedUntil time.Time
}

// Set limits the given number of links to a total of rate wire bytes per second. A rate of 0 removes the limit.
func (l *RateLimiter) Set(rate uint64, links int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate == float64(rate) && l.links == float64(links) {
		return
	}
	l.refill()
	l.rate, l.links = float64(rate), float64(links)
	l.changed.Notify()
}

// updated returns a channel that the next Set closes.
func (l *RateLimiter) updated() <-chan struct{} {
	if l == nil {
		return nil
	}
	return l.changed.Receive()
}

// refill reduces the debts by the budget that has accrued since the last call. Unused budget is discarded.
func (l *RateLimiter) refill() {
	now := time.Now()
	budget := l.rate * now.Sub(l.at).Seconds()
	l.at = now
	if l.rate == 0 {
		for y := range l.waiting {
			y.debt = 0
		}
		clear(l.waiting)
	}
	if len(l.waiting) == 0 {
		return
	}
	priority, rest := l.owed(true), l.owed(false)
	if now.Before(l.reservedUntil) {
		priority = budget
	}
	forRest := min(rest, max(minNormalShare*budget, budget-priority))
	l.share(false, forRest)
	l.share(true, budget-forRest)
}

func (l *RateLimiter) owed(priority bool) (sum float64) {
	for y := range l.waiting {
		if y.priority == priority {
			sum += y.debt
		}
	}
	return sum
}

// share divides budget equally among the waiting accounts of one priority, and redistributes any excess.
func (l *RateLimiter) share(priority bool, budget float64) {
	for budget > 0.5 {
		n := l.count(priority)
		if n == 0 {
			return
		}
		each := budget / n
		for y := range l.waiting {
			if y.priority != priority {
				continue
			}
			part := min(each, y.debt)
			y.debt -= part
			budget -= part
			if y.debt < 0.5 {
				delete(l.waiting, y)
			}
		}
	}
}

func (l *RateLimiter) count(priority bool) (n float64) {
	for y := range l.waiting {
		if y.priority == priority {
			n++
		}
	}
	return n
}

// limiterAccount is one link's state in a RateLimiter. It persists across sessions, and the RateLimiter's lock guards its fields.
type limiterAccount struct {
	priority bool
	debt     float64 // wire bytes received and not yet released
}

// Allowance is one link's share of a rate limit, in wire bytes. It is zero if there is no limit.
type Allowance struct {
	First  uint64 // burst at the start of a session
	PerSec uint64 // current rate
}

// charge adds received bytes to a link's debt.
func (l *RateLimiter) charge(y *limiterAccount, bytes uint64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refill()
	if l.rate == 0 || bytes == 0 {
		return
	}
	if l.waiting == nil {
		l.waiting = map[*limiterAccount]bool{}
	}
	y.debt += float64(bytes)
	l.waiting[y] = true
}

// reserve records that a link has a backlog. While TCP retransmits a packet, the link receives nothing and has no debt. If other
// links used its share meanwhile, their bursts would cause the next loss, so a link with priority keeps it.
func (l *RateLimiter) reserve(y *limiterAccount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if y.priority {
		l.refill()
		l.reservedUntil = l.at.Add(reservationTime)
	}
}

// setPriority sets whether a link has priority.
func (l *RateLimiter) setPriority(y *limiterAccount, priority bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refill()
	y.priority = priority
}

// status returns a link's debt and allowance.
func (l *RateLimiter) status(y *limiterAccount) (debt uint64, allowance Allowance) {
	if l == nil {
		return 0, Allowance{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refill()
	if l.rate == 0 {
		return 0, Allowance{}
	}
	peers, rate := max(l.links, 1), l.rate // all links may start receiving at the same time
	if l.waiting[y] {
		peers = l.count(y.priority)
	}
	if !y.priority && (l.count(true) > 0 || l.at.Before(l.reservedUntil)) {
		rate *= minNormalShare
	}
	return uint64(y.debt), Allowance{First: uint64(l.rate*frameTime.Seconds()/max(l.links, 1)) + 1, PerSec: uint64(rate/peers) + 1}
}

// delay returns when an account's debt should be checked again, or zero if it has none.
func (l *RateLimiter) delay(y *limiterAccount) time.Duration {
	debt, allowance := l.status(y)
	if debt == 0 {
		return 0
	}
	return min(time.Duration(debt)*time.Second/time.Duration(allowance.PerSec)+time.Millisecond, maxLimiterPoll)
}
