package logs

import (
	"sync"
	"time"
)

// RateMeter derives a recent rate from a copy's total of received bytes.
type RateMeter struct {
	mu     sync.Mutex // guards the fields below
	bytes  uint64
	at     time.Time
	second uint64
}

// Sample records the current total. Samples less than half a second apart are ignored.
func (c *RateMeter) Sample(bytes uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := now.Sub(c.at)
	if passed < time.Second/2 {
		return
	}
	c.second = 0
	if !c.at.IsZero() && bytes >= c.bytes {
		c.second = uint64(float64(bytes-c.bytes) / passed.Seconds())
	}
	c.bytes, c.at = bytes, now
}

// Rate returns the bytes per second between the last two samples.
func (c *RateMeter) Rate() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.second
}
