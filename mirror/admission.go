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
	leastAdmitted = 8
	// promptMargin is how much slower than the fastest reply a reply may be and still count as prompt. It is well below
	// handshakeTimeout.
	promptWithin = 200 * time.Millisecond
	// minAttemptDuration is how long a failed attempt holds its slot, so that a holder that refuses immediately is not
	// retried in a busy loop.
	leastTry = 100 * time.Millisecond
)

// Admission limits how many links of a node wait for a reply from the same holder. Without it, a thousand links that
// connect at once all time out and all retry. Each prompt reply raises the limit by one, so a high-latency path is
// filled within a few round trips; each timeout halves it. The zero value is ready for use, and a nil Admission imposes
// no limit.
type Admission struct {
	mu    sync.Mutex // guards queues and their contents
	lines map[destination]*line
}

// destination identifies a wait queue. Queries have their own queues because they are faster than opening a session.
type destination struct {
	holder geo.Region
	ask    bool
}

// waitQueue exists while any link is attempting to reach a destination or waiting to.
type line struct {
	trying, most int
	quickest     time.Duration // lowest reply latency; 0 before the first reply
	waiting      list.List     // of chan struct{}, each closed on admission
}

// attempt is the slot of an admitted link.
type try struct {
	admission *Admission
	to        destination
	began     time.Time
	over      bool
}

// admit blocks until a slot is free or ctx is cancelled. The caller must end the attempt.
func (a *Admission) admit(ctx context.Context, to destination) (*try, error) {
	if a == nil {
		return &try{over: true}, nil
	}
	admitted := make(chan struct{})
	a.mu.Lock()
	if a.lines == nil {
		a.lines = map[destination]*line{}
	}
	if a.lines[to] == nil {
		a.lines[to] = &line{most: leastAdmitted}
	}
	l := a.lines[to]
	place := l.waiting.PushBack(admitted)
	a.advance(to)
	a.mu.Unlock()
	select {
	case <-admitted:
		return &try{admission: a, to: to, began: time.Now()}, nil
	case <-ctx.Done():
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-admitted:
		l.trying--
		a.advance(to)
	default:
		l.waiting.Remove(place)
	}
	return nil, ctx.Err()
}

// advance admits waiters while slots are free. The caller holds mu.
func (a *Admission) advance(to destination) {
	l := a.lines[to]
	for ; l.trying < l.most && l.waiting.Len() > 0; l.trying++ {
		close(l.waiting.Remove(l.waiting.Front()).(chan struct{}))
	}
	if l.trying == 0 {
		delete(a.lines, to) // the path may differ next time
	}
}

// end releases the slot. Only the first call has an effect.
func (t *try) end(answered bool) {
	if t.over {
		return
	}
	t.over = true
	a, took := t.admission, time.Since(t.began)
	leave := func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		l := a.lines[t.to]
		if answered && (l.quickest == 0 || took < l.quickest) {
			l.quickest = max(took, 1)
		}
		switch prompt := took <= l.quickest+promptWithin; {
		case prompt && answered && l.waiting.Len() > 0:
			l.most++
		case !prompt && !answered:
			l.most = max(l.most/2, leastAdmitted)
		}
		l.trying--
		a.advance(t.to)
	}
	if answered {
		leave()
		return
	}
	time.AfterFunc(leastTry-took, leave)
}
