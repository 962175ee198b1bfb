package mirror

import (
	"container/list"
	"context"
	"sync"
	"time"

	"geomq/geo"
)

const (
	// minAdmitted is the lower bound of the concurrency limit for one holder.
	minAdmitted = 8
	// promptMargin is how much slower than the fastest reply a reply may be and still count as prompt. It is well below
	// handshakeTimeout.
	promptMargin = 200 * time.Millisecond
	// minAttemptDuration is how long a failed attempt holds its slot, so that a holder that refuses immediately is not
	// retried in a busy loop.
	minAttemptDuration = 100 * time.Millisecond
)

// Admission limits how many links of a node wait for a reply from the same holder. Without it, a thousand links that
// connect at once all time out and all retry. Each prompt reply raises the limit by one, so a high-latency path is
// filled within a few round trips; each timeout halves it. The zero value is ready for use, and a nil Admission imposes
// no limit.
type Admission struct {
	mu     sync.Mutex // guards queues and their contents
	queues map[destination]*waitQueue
}

// destination identifies a wait queue. Queries have their own queues because they are faster than opening a session.
type destination struct {
	holder geo.Region
	query  bool
}

// waitQueue exists while any link is attempting to reach a destination or waiting to.
type waitQueue struct {
	active, limit int
	minLatency    time.Duration // lowest reply latency; 0 before the first reply
	waiting       list.List     // elements are chan struct{}, each closed on admission
}

// attempt is the slot of an admitted link.
type attempt struct {
	admission *Admission
	to        destination
	start     time.Time
	ended     bool
}

// admit blocks until a slot is free or ctx is cancelled. The caller must end the attempt.
func (a *Admission) admit(ctx context.Context, to destination) (*attempt, error) {
	if a == nil {
		return &attempt{ended: true}, nil
	}
	admitted := make(chan struct{})
	a.mu.Lock()
	if a.queues == nil {
		a.queues = map[destination]*waitQueue{}
	}
	if a.queues[to] == nil {
		a.queues[to] = &waitQueue{limit: minAdmitted}
	}
	l := a.queues[to]
	elem := l.waiting.PushBack(admitted)
	a.advance(to)
	a.mu.Unlock()
	select {
	case <-admitted:
		return &attempt{admission: a, to: to, start: time.Now()}, nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-admitted:
		l.active--
		a.advance(to)
	default:
		l.waiting.Remove(elem)
	}
	return nil, ctx.Err()
}

// advance admits waiters while slots are free. The caller holds mu.
func (a *Admission) advance(to destination) {
	l := a.queues[to]
	for ; l.active < l.limit && l.waiting.Len() > 0; l.active++ {
		close(l.waiting.Remove(l.waiting.Front()).(chan struct{}))
	}
	if l.active == 0 {
		delete(a.queues, to) // the path may differ next time
	}
}

// end releases the slot. Only the first call has an effect.
func (t *attempt) end(answered bool) {
	if t.ended {
		return
	}
	t.ended = true
	a, elapsed := t.admission, time.Since(t.start)
	release := func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		l := a.queues[t.to]
		if answered && (l.minLatency == 0 || elapsed < l.minLatency) {
			l.minLatency = max(elapsed, 1)
		}
		switch prompt := elapsed <= l.minLatency+promptMargin; {
		case prompt && answered && l.waiting.Len() > 0:
			l.limit++
		case !prompt && !answered:
			l.limit = max(l.limit/2, minAdmitted)
		}
		l.active--
		a.advance(t.to)
	}
	if answered {
		release()
		return
	}
	time.AfterFunc(minAttemptDuration-elapsed, release)
}
