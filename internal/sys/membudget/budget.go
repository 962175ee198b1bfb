// Package membudget finds the memory limit of a process, and divides it between the buffers of a node.
//
// A [Budget] has the size of each share. Deliveries reserve their memory in a [Pool] before the messages are read, so a
// backlog stays on disk. docs/design/memory.md explains the design.
//
// All types are safe for concurrent use, and no method waits for memory. A node without a limit has no Budget.
package membudget

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Budget is the memory of one node.
type Budget struct {
	bytes int64
	// Deliveries has the messages that wait for clients' sockets. ReadAhead has those that a node has fetched for its
	// RocketMQ clients. Messages move from the second to the first, so a single pool could deadlock.
	Deliveries, ReadAhead *Pool
	// Events is written by the code that applies backpressure.
	Events Events

	inboxes sync.Map // has a *Receiver for each inbox of Bind
}

// Events records the effects of a Budget on clients.
type Events struct {
	// SlowedSince is when the current backpressure on producers began, or nil. Slowed is its total time in nanoseconds.
	SlowedSince atomic.Pointer[time.Time]
	Slowed      atomic.Int64
	// Disconnects counts the clients that were disconnected.
	Disconnects    atomic.Int64
	LastDisconnect atomic.Pointer[Disconnect]
}

// Disconnect describes a client that was disconnected because of its backlog.
type Disconnect struct {
	Client string
	At     time.Time
}

// New divides that many bytes. Deliveries that wait are resumed only while Run is running.
func New(bytes int64) *Budget {
	return &Budget{bytes: bytes, Deliveries: newPool(bytes / 8), ReadAhead: newPool(bytes / 16)}
}

// Run serves the pools until ctx is cancelled.
func (b *Budget) Run(ctx context.Context) {
	var pools sync.WaitGroup
	pools.Go(func() { b.Deliveries.run(ctx) })
	pools.Go(func() { b.ReadAhead.run(ctx) })
	pools.Wait()
}

// Bytes returns the whole budget.
func (b *Budget) Bytes() int64 { return b.bytes }

// Publishes returns the share of the messages that wait to be stored or replicated.
func (b *Budget) Publishes() int64 { return b.bytes / 16 }

// Links returns the share of the links' own credit. They may borrow as much again.
func (b *Budget) Links() int64 { return b.bytes / 16 }

// MaxBacklog returns the bytes for all clients above which some are disconnected.
func (b *Budget) MaxBacklog() int64 { return b.bytes / 4 }

// Unacknowledged returns the highest limit for a group's unacknowledged messages on one part. It allows a quarter of the budget
// for them, and 512 bytes for each: about 128 in the cursor, and the rest in the group's worker and a session with the ack policy all.
func (b *Budget) Unacknowledged() int { return int(b.bytes / 4 / 512) }

// LimitSocket bounds the unsent bytes of a client in the kernel, which count towards a cgroup's limit. It does not bound
// the bytes in flight.
func (b *Budget) LimitSocket(conn *net.TCPConn) {
	if conn != nil {
		limitUnsent(conn, int(min(b.bytes>>13, 4<<20)))
	}
}

// Bind charges the deliveries to an inbox to r instead of the inbox's connection, until unbind is called.
func (b *Budget) Bind(inbox string, r *Receiver) (unbind func()) {
	b.inboxes.Store(inbox, r)
	return func() { b.inboxes.Delete(inbox) }
}

// Bound returns the Receiver that Bind has set for an inbox, or nil.
func (b *Budget) Bound(inbox string) *Receiver {
	value, _ := b.inboxes.Load(inbox)
	r, _ := value.(*Receiver)
	return r
}
