package bench

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
)

// tally tracks each message across all applications.
type tally struct {
	mu       sync.Mutex
	messages map[string]*message // by id
	changed  chan struct{}       // closed with the next change
}

type message struct {
	acked     bool
	positions map[lossPosition]int // deliveries by position
}

// lossPosition is where a message is stored.
type lossPosition struct {
	stream string
	offset uint64
}

// delivery is one delivery to a member.
type delivery struct {
	id     string
	at     lossPosition
	member geo.Region
}

func newTally() *tally { return &tally{messages: map[string]*message{}, changed: make(chan struct{})} }

func (t *tally) of(id string) *message {
	m := t.messages[id]
	if m == nil {
		m = &message{positions: map[lossPosition]int{}}
		t.messages[id] = m
	}
	return m
}

func (t *tally) notify() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *tally) acked(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(id).acked = true
}

func (t *tally) processed(w delivery) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.of(w.id).positions[w.at]++
	t.notify()
}

// idle waits until all acknowledged messages are processed or nothing is processed for rest, so that a slow machine
// does not look like data loss.
func (t *tally) idle(ctx context.Context, rest time.Duration) {
	for {
		t.mu.Lock()
		changed, left := t.changed, t.left()
		t.mu.Unlock()
		if left == 0 {
			return
		}
		select {
		case <-changed:
		case <-time.After(rest):
			return
		case <-ctx.Done():
			return
		}
	}
}

// left counts acknowledged but unprocessed messages. mu must be held.
func (t *tally) left() (n int) {
	for _, m := range t.messages {
		if m.acked && len(m.positions) == 0 {
			n++
		}
	}
	return n
}

// count adds the totals to the report.
func (t *tally) count(r *LossReport) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range t.messages {
		times := 0
		for _, n := range m.positions {
			times += n
		}
		if m.acked {
			r.Published++
		}
		if m.acked && times > 0 {
			r.Worked++
		}
		if times > 1 {
			r.Twice++
		}
		if len(m.positions) > 1 {
			r.Stored++
		}
	}
	r.Gone = t.left()
}
