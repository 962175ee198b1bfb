package scrub

import (
	"context"

	"golang.org/x/time/rate"
)

const (
	// DefaultRate is the default rate of a RateLimiter in bytes per second.
	DefaultRate = 8 << 20
	// burst is how many bytes may be read without waiting after a pause.
	burst = 256 << 10
)

// RateLimiter limits the combined read rate of the Scrubbers that share it. It is safe for concurrent use.
type RateLimiter struct {
	sem   chan struct{} // capacity 1: held by the Scrubber that is reading
	bytes *rate.Limiter
}

// NewRateLimiter returns a limiter of perSecond bytes per second, or of DefaultRate if perSecond is 0.
func NewRateLimiter(perSecond int64) *RateLimiter {
	if perSecond <= 0 {
		perSecond = DefaultRate
	}
	return &RateLimiter{sem: make(chan struct{}, 1), bytes: rate.NewLimiter(rate.Limit(perSecond), burst)}
}

// Limit changes the rate, which must be at least 1. It takes effect with the next read.
func (l *RateLimiter) Limit(perSecond int64) { l.bytes.SetLimit(rate.Limit(perSecond)) }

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

// spend blocks until the bytes that have been read are within the rate. The caller has acquired the limiter.
func (l *RateLimiter) spend(ctx context.Context, bytes int) error {
	for ; bytes > 0; bytes -= burst { // WaitN refuses more than the burst
		if err := l.bytes.WaitN(ctx, min(bytes, burst)); err != nil {
			return err
		}
	}
	return ctx.Err()
}
