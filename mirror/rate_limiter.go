package mirror

import (
	"sync"
	"time"
)

const (
	// minNormalShare is the fraction of the rate that is reserved for links without priority.
	minNormalShare = 0.05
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
	mu      sync.Mutex // guards the fields below
	rate    float64    // wire bytes per second; 0 means no limit
	links   float64    // number of links that share the rate, with or without a debt
	at      time.Time  // time of the last refill
	waiting map[*limiterAccount]bool
	changed chan struct{} // closed by the next Set
}

// Set limits the given number of links to a total of rate wire bytes per second. A rate of 0 removes the limit.
func (p *RateLimiter) Set(rate uint64, links int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate == float64(rate) && p.links == float64(links) {
		return
	}
	p.refill()
	p.rate, p.links = float64(rate), float64(links)
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// updated returns a channel that the next Set closes.
func (p *RateLimiter) updated() <-chan struct{} {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.changed
}

// refill reduces the debts by the budget that has accrued since the last call. Unused budget is discarded.
func (p *RateLimiter) refill() {
	now := time.Now()
	budget := p.rate * now.Sub(p.at).Seconds()
	p.at = now
	if p.rate == 0 {
		for y := range p.waiting {
			y.debt = 0
		}
		clear(p.waiting)
	}
	if len(p.waiting) == 0 {
		return
	}
	priority, rest := p.owed(true), p.owed(false)
	forRest := min(rest, max(minNormalShare*budget, budget-priority))
	p.share(false, forRest)
	p.share(true, budget-forRest)
}

func (p *RateLimiter) owed(priority bool) (sum float64) {
	for y := range p.waiting {
		if y.priority == priority {
			sum += y.debt
		}
	}
	return sum
}

// share divides budget equally among the waiting accounts of one priority, and redistributes any excess.
func (p *RateLimiter) share(priority bool, budget float64) {
	for budget > 0.5 {
		n := p.count(priority)
		if n == 0 {
			return
		}
		each := budget / n
		for y := range p.waiting {
			if y.priority != priority {
				continue
			}
			part := min(each, y.debt)
			y.debt -= part
			budget -= part
			if y.debt < 0.5 {
				delete(p.waiting, y)
			}
		}
	}
}

func (p *RateLimiter) count(priority bool) (n float64) {
	for y := range p.waiting {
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
func (p *RateLimiter) charge(y *limiterAccount, bytes uint64) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refill(); p.rate == 0 || bytes == 0 {
		return
	}
	if p.waiting == nil {
		p.waiting = map[*limiterAccount]bool{}
	}
	y.debt += float64(bytes)
	p.waiting[y] = true
}

// setPriority sets whether a link has priority.
func (p *RateLimiter) setPriority(y *limiterAccount, priority bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refill()
	y.priority = priority
}

// status returns a link's debt and allowance.
func (p *RateLimiter) status(y *limiterAccount) (debt uint64, allowance Allowance) {
	if p == nil {
		return 0, Allowance{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refill(); p.rate == 0 {
		return 0, Allowance{}
	}
	peers, rate := max(p.links, 1), p.rate // all may have something at once
	if p.waiting[y] {
		peers = p.count(y.priority)
	}
	if !y.priority && p.count(true) > 0 {
		rate *= minNormalShare
	}
	return uint64(y.debt), Allowance{First: uint64(p.rate*frameTime.Seconds()/max(p.links, 1)) + 1, PerSec: uint64(rate/peers) + 1}
}
