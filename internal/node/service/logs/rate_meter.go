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
func (m *RateMeter) Sample(bytes uint64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	passed := now.Sub(m.at)
	if passed < time.Second/2 {
		return
	}
	m.second = 0
	if !m.at.IsZero() && bytes >= m.bytes {
		m.second = uint64(float64(bytes-m.bytes) / passed.Seconds())
	}
	m.bytes, m.at = bytes, now
}

// Rate returns the bytes per second between the last two samples.
func (m *RateMeter) Rate() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.second
}
