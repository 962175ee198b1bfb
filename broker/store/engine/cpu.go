package engine

import (
	"math/bits"
	"sync"
	"time"
)

// calmTime is how long after a shortage the CPU counts as spare again.
const calmTime = 5 * time.Second

// cpuGauge implements commitlog.CPU by sampling the process's run queues. It is safe for concurrent use.
type cpuGauge struct {
	// isQueued reports whether a goroutine is waiting for a processor.
	isQueued func() bool

	mu                 sync.Mutex
	samples            uint8 // a bit for each of the last results of isQueued
	sampledAt, shortAt time.Time
}

// IsShort reports whether most of the recent samples have found a queue. Even a lightly loaded process sometimes has one.
func (g *cpuGauge) IsShort() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if now.Sub(g.sampledAt) >= calmTime {
		g.samples = 0
	}
	g.sampledAt = now
	g.samples <<= 1
	if g.isQueued() {
		g.samples |= 1
	}
	isShort := bits.OnesCount8(g.samples) > 4
	if isShort {
		g.shortAt = now
	}
	return isShort
}

// IsSpare reports whether calmTime has passed since IsShort was true, or IsSpare has found a queue. Otherwise a caller that asks for
// each segment would find a spare moment on any busy broker.
func (g *cpuGauge) IsSpare() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.isQueued() {
		g.shortAt = time.Now()
	}
	return time.Since(g.shortAt) >= calmTime
}
