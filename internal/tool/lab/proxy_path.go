package lab

import (
	"sync/atomic"
	"time"
)

// Path has the statistics of the connections accepted between two calls to Open.
type Path struct {
	bytes atomic.Uint64
}

// Open starts a new Path with the given round-trip time. Existing connections still count toward their old Path.
// Connecting is not delayed.
func (p *Proxy) Open(roundTrip time.Duration) *Path {
	p.change(func(w *conditions) { w.delay, w.ready = roundTrip/2, true })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.path = &Path{}
	return p.path
}

// accepted returns the Path for a newly accepted connection.
func (p *Proxy) accepted() *Path {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.path
}

func (p *Path) count(n int) {
	if p != nil {
		p.bytes.Add(uint64(n))
	}
}

// Bytes returns the bytes received in both directions.
func (p *Path) Bytes() uint64 { return p.bytes.Load() }
