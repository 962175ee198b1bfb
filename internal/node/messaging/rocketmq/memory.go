package rocketmq

import (
	"context"
	"sync"
	"time"

	"geomq/internal/sys"
)

// With a memory budget, the broker reserves memory for a member before it delivers to it, and a pull reserves memory for
// its connection before it takes messages.

// readReservation is how long a read keeps its reservation while it waits for messages.
const readReservation = 250 * time.Millisecond

func (c *conn) backlog() (pending, total int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		pending = int64(len(c.unsent) + c.writing)
	}
	return pending, c.queued
}

func (m *member) backlog() (pending, total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return int64(m.readyBytes), m.fetched
}

// Resume implements membudget.Waiter.
func (m *member) Resume() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notify()
}

// readWaiter is the membudget.Waiter of a read.
type readWaiter struct{ sys.Signal }

func (w readWaiter) Resume() { w.Notify() }

// reserveRead blocks until the connection has room for a response. It returns nil if ctx ends first.
func (c *conn) reserveRead(ctx context.Context, bytes int) (release func()) {
	if c.memory == nil {
		return func() {}
	}
	waiter := readWaiter{sys.NewSignal()}
	for !c.memory.Reserve(bytes, waiter) {
		select {
		case <-waiter.Signal:
		case <-ctx.Done():
			return nil
		}
	}
	release = sync.OnceFunc(func() { c.memory.Release(bytes) })
	time.AfterFunc(readReservation, release)
	return release
}
