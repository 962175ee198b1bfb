package scrub

import (
	"context"
	"sync"
	"time"

	"geomq/internal/sys"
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
func (l *RateLimiter) Limit(rate int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate = rate
}

// Read calls read, which returns the number of bytes that it has read, within the rate.
func (l *RateLimiter) Read(ctx context.Context, read func() int) error {
	if err := l.acquire(ctx); err != nil {
		return err
	}
	defer l.release()
	return l.spend(ctx, read())
}

// acquire blocks until no other Scrubber is reading. The caller must call release.
func (l *RateLimiter) acquire(ctx context.Context) error {
	select {
	case l.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l *RateLimiter) release() { <-l.sem }

// spend sleeps for as long as reading that many bytes should have taken. The caller has acquired the limiter.
func (l *RateLimiter) spend(ctx context.Context, bytes int) error {
	l.mu.Lock()
	wait := l.take(time.Now(), bytes)
	l.mu.Unlock()
	if wait <= 0 || !sys.Sleep(ctx, wait) {
		return ctx.Err()
	}
	return nil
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
