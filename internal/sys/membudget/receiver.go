package membudget

import (
	"sync/atomic"
	"time"
)

const (
	// A receiver's window is the backlog from which it gets no more messages. It is MinWindow while memory is short, unless
	// the receiver is fast.
	MinWindow, maxWindow = 64 << 10, 32 << 20
	// A receiver is slow if it needs more than slowMiB for a MiB. Otherwise it is fast once it has read provenBytes, which
	// is more than socket buffers absorb.
	slowMiB     = 200 * time.Millisecond
	provenBytes = 2 << 20
	// Measurements lose half of their weight after historyBytes or historyTime.
	historyBytes, historyTime = 64 << 20, 20 * time.Second
	// turnTimeout ends a turn that no waiter has used. transitTimeout releases the memory of messages that never reached
	// the backlog, as when the client has unsubscribed.
	turnTimeout, transitTimeout = 250 * time.Millisecond, time.Second
)

type speed int

const (
	slow speed = iota
	unproven
	fast
)

// A Waiter is a sender whose reservation was refused. It must be comparable.
type Waiter interface {
	// Resume is called on a goroutine of its own when the Waiter should try again.
	Resume()
}

// Receiver is the account of one buffer in a Pool. It needs no closing. A nil Receiver accepts everything.
type Receiver struct {
	pool    *Pool
	backlog func() (pending, total int64)

	// Bytes pass through these stages. charged is their sum, as counted in pool.used.
	turn, reserved, transit, buffered, charged int64
	// pending is the whole backlog. It may include other traffic, which must not use up the memory of other receivers.
	pending int64

	total                     int64
	sent                      bool // since the last sample
	turnAt, sentAt, sampledAt time.Time
	// The receiver has read drained bytes, and had a backlog for the time busy.
	drained int64
	busy    time.Duration
	// measured is the resulting time per MiB. It is atomic because the receivers of another pool read it.
	measured    atomic.Int64
	destination *Receiver // see AddDestination

	waiters      map[Waiter]bool
	wanted       int64 // the last reservation that was refused
	waitingSince time.Time
}

// NewReceiver returns the account of a buffer. backlog returns the bytes in it, and those that were ever added to it.
func (p *Pool) NewReceiver(backlog func() (pending, total int64)) *Receiver {
	return &Receiver{pool: p, backlog: backlog}
}

// Reserve reports whether that many bytes may be read for the receiver. If so, the caller must call Release once it has
// sent them. Otherwise w is resumed later.
func (r *Receiver) Reserve(bytes int, w Waiter) bool {
	if r == nil {
		return true
	}
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	defer r.recount()
	available := !r.isFull() && p.hasRoom(r.speed()) && !p.queued[r.speed()]
	if available || r.turn > 0 {
		r.turn = 0
		r.reserved += int64(bytes)
		return true
	}
	if len(r.waiters) == 0 {
		r.waiters = map[Waiter]bool{}
		r.waitingSince = time.Now()
		p.wake.Notify()
	}
	r.waiters[w] = true
	r.wanted = int64(bytes)
	return false
}

// Release ends a reservation.
func (r *Receiver) Release(bytes int) {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	r.reserved -= int64(bytes)
	r.recount()
	if r.pool.waiting > 0 {
		r.pool.wake.Notify()
	}
}

// Sending counts bytes until they appear in the backlog. It must be called before they can.
func (r *Receiver) Sending(bytes int) {
	if r == nil {
		return
	}
	p := r.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	r.transit += int64(bytes)
	r.sent = true
	r.recount()
	p.unsampled += int64(bytes)
	if p.unsampled > p.window()/4 {
		p.wake.Notify()
	}
}

// AddDestination records that the receiver's messages move on to a receiver of another pool. The receiver then counts as no
// faster than its fastest destination, because its next messages will have to wait for that.
func (r *Receiver) AddDestination(to *Receiver) {
	if r == nil {
		return
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	if r.destination == nil || to.measured.Load() <= r.destination.measured.Load() {
		r.destination = to
	}
}

// Window returns the backlog from which the receiver gets no more messages.
func (r *Receiver) Window() int {
	if r == nil {
		return maxWindow
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	return int(r.window())
}

// Constrained reports whether the receiver should get only the messages that were reserved for it.
func (r *Receiver) Constrained() bool {
	if r == nil {
		return false
	}
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()
	return r.isFull() || r.window() == MinWindow
}

// The methods below require the pool's lock.

func (p *Pool) window() int64 { return min(p.size/8, maxWindow) }

func (r *Receiver) window() int64 {
	if r.pool.used > r.pool.size/4 && r.speed() != fast {
		return MinWindow
	}
	return r.pool.window()
}

func (r *Receiver) isFull() bool { return r.charged-r.buffered+r.pending >= r.window() }

func (r *Receiver) timePerMiB() time.Duration {
	measured := r.measured.Load()
	if r.destination != nil {
		measured = max(measured, r.destination.measured.Load())
	}
	return time.Duration(measured)
}

func (r *Receiver) speed() speed {
	switch {
	case r.timePerMiB() > slowMiB:
		return slow
	case r.drained < provenBytes:
		return unproven
	}
	return fast
}

// recount updates the pool after a change of the receiver.
func (r *Receiver) recount() {
	p := r.pool
	if r.charged == 0 {
		if len(p.active) == 0 {
			p.wake.Notify()
		}
		p.active[r] = true
	}
	p.used -= r.charged
	r.charged = r.turn + r.reserved + r.transit + r.buffered
	p.used += r.charged
}

// observe applies a sample of the backlog.
func (r *Receiver) observe(pending, total int64, now time.Time) {
	added := total - r.total
	drained := r.pending + added - pending
	// If more than the previous backlog was read, the receiver may have been idle for most of the interval.
	if r.pending > 0 && drained < r.pending {
		r.busy += now.Sub(r.sampledAt)
	}
	r.drained += max(drained, 0)
	if r.drained > historyBytes || r.busy > historyTime {
		r.drained /= 2
		r.busy /= 2
	}
	r.measured.Store(int64(r.busy) * 1024 / max(r.drained>>10, 256))
	if r.sent {
		r.sentAt = now
	}
	arrived := min(added, r.transit)
	r.transit -= arrived
	r.buffered = min(r.buffered+arrived, pending)
	if now.Sub(r.sentAt) > transitTimeout {
		r.transit = 0
	}
	if now.Sub(r.turnAt) > turnTimeout {
		r.turn = 0
	}
	r.sent = false
	r.pending = pending
	r.total = total
	r.sampledAt = now
	r.recount()
}

func (r *Receiver) giveTurn(now time.Time) {
	r.turn = max(r.wanted, 1)
	r.turnAt = now
	r.recount()
	for w := range r.waiters {
		go w.Resume()
	}
	r.waiters = nil
}
