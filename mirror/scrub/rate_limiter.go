package scrub

import (
	"context"
	"sync"
	"time"
)

// DefaultRate is the default rate of a RateLimiter in bytes per second.
const DefaultRate = 8 << 20

// RateLimiter limits the combined read rate of the Scrubbers that share it. It is safe for concurrent use.
type RateLimiter struct {
	sem chan struct{} // capacity 1: held by the Scrubber that is reading

	mu sync.Mutex // guards budget
	budget
}

// NewRateLimiter returns a limiter of rate bytes per second, or of DefaultRate if rate is 0.
func NewRateLimiter(rate int64) *RateLimiter {
	if rate <= 0 {
		rate = DefaultRate
	}
	return &RateLimiter{sem: make(chan struct{}, 1), budget: budget{rate: rate}}
}

// Limit changes the rate, which must be at least 1. It takes effect with the next read.
func (p *RateLimiter) Limit(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rate = rate
}

// Read calls read, which returns the number of bytes that it has read, within the rate.
func (p *RateLimiter) Read(ctx context.Context, read func() int) error {
	if err := p.acquire(ctx); err != nil {
		return err
	}
	defer p.release()
	return p.spend(ctx, read())
}

// acquire blocks until no other Scrubber is reading. The caller must call release.
func (p *RateLimiter) acquire(ctx context.Context) error {
	select {
	case p.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *RateLimiter) release() { <-p.sem }

// spend sleeps for as long as reading that many bytes should have taken. The caller has acquired the limiter.
func (p *RateLimiter) spend(ctx context.Context, bytes int) error {
	p.mu.Lock()
	wait := p.take(time.Now(), bytes)
	p.mu.Unlock()
	if wait <= 0 {
		return ctx.Err()
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// budget is the pure core of a RateLimiter.
type budget struct {
	rate int64     // bytes per second
	free time.Time // when the bytes taken so far are within the rate
}

// take charges bytes at time now and returns how long to wait. Unused budget does not accumulate.
func (b *budget) take(now time.Time, bytes int) time.Duration {
	if b.free.Before(now) {
		b.free = now
	}
	b.free = b.free.Add(time.Duration(float64(bytes) / float64(b.rate) * float64(time.Second)))
	return b.free.Sub(now)
}
