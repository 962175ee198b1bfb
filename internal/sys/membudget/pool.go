package membudget

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/internal/sys"
)

// A Pool samples the backlogs at these intervals: at most, while a delivery waits, and while it has any bytes.
const minInterval, waitInterval, busyInterval = time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond

// Pool bounds the bytes that are buffered for a set of receivers.
//
// Slow receivers may fill half of it, and new ones three quarters, so there is always room for those that have proved to be
// fast. Receivers that wait get turns, and one that holds memory for longer gets fewer.
type Pool struct {
	size int64
	wake sys.Signal

	mu        sync.Mutex // guards the fields below, and the state of the receivers
	used      int64
	unsampled int64              // bytes sent since the last sample
	active    map[*Receiver]bool // those that have bytes or waiters
	// queued is set for a speed while receivers wait for its share. Others must not overtake them.
	queued  [fast + 1]bool
	waiting int // receivers with waiters, at the last sample
}

func newPool(size int64) *Pool {
	return &Pool{size: size, wake: sys.NewSignal(), active: map[*Receiver]bool{}}
}

// Size returns the pool's capacity in bytes.
func (p *Pool) Size() int64 { return p.size }

// Waiting returns the number of receivers whose deliveries wait.
func (p *Pool) Waiting() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting
}

// hasRoom ignores the size of the next delivery, so that a message of any size gets its turn.
func (p *Pool) hasRoom(s speed) bool {
	quarters := [...]int64{slow: 2, unproven: 3, fast: 4}
	return p.used < p.size/4*quarters[s]
}

func (p *Pool) run(ctx context.Context) {
	for sys.Sleep(ctx, minInterval) {
		p.sample()
		var due <-chan time.Time
		if interval := p.serve(time.Now()); interval > 0 {
			due = time.After(interval)
		}
		select {
		case <-due:
		case <-p.wake:
		case <-ctx.Done():
		}
	}
}

// sample reads the backlogs. It does so without the pool's lock, because senders call the pool with their own locks held.
func (p *Pool) sample() {
	p.mu.Lock()
	active := slices.Collect(maps.Keys(p.active))
	p.unsampled = 0
	p.mu.Unlock()
	now := time.Now()
	for _, r := range active {
		pending, total := r.backlog()
		p.mu.Lock()
		r.observe(pending, total, now)
		p.mu.Unlock()
	}
}

// serve gives turns to the receivers that wait. It returns the time until the next sample, or 0 if the pool is idle.
func (p *Pool) serve(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var queue []*Receiver
	p.waiting = 0
	for r := range p.active {
		if len(r.waiters) == 0 {
			continue
		}
		p.waiting++
		if !r.isFull() {
			queue = append(queue, r)
		}
	}
	due := func(r *Receiver) time.Time { return r.waitingSince.Add(r.timePerMiB() * time.Duration(len(queue))) }
	slices.SortFunc(queue, func(a, b *Receiver) int { return due(a).Compare(due(b)) })
	clear(p.queued[:])
	for _, r := range queue {
		if p.hasRoom(r.speed()) {
			r.giveTurn(now)
		} else {
			p.queued[r.speed()] = true
		}
	}
	maps.DeleteFunc(p.active, func(r *Receiver, _ bool) bool { return r.charged == 0 && len(r.waiters) == 0 })
	switch {
	case p.waiting > 0:
		return waitInterval
	case len(p.active) > 0:
		return busyInterval
	}
	return 0
}
