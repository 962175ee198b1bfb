package failover

import (
	"sync"

	"geomq/geo/vote"
)

// inbox is an unbounded event queue with one reader.
type inbox struct {
	ready chan struct{} // signals that there may be events

	mu     sync.Mutex // guards events
	events []vote.Event
}

func newInbox() inbox { return inbox{ready: make(chan struct{}, 1)} }

func (b *inbox) put(e vote.Event) {
	b.mu.Lock()
	if heard, ok := e.(vote.Heard); !ok || !b.holds(heard) {
		b.events = append(b.events, e)
	}
	b.mu.Unlock()
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// holds reports whether an identical heartbeat is queued, so that they do not pile up.
func (b *inbox) holds(heard vote.Heard) bool {
	for _, e := range b.events {
		if e == vote.Event(heard) {
			return true
		}
	}
	return false
}

func (b *inbox) take() []vote.Event {
	b.mu.Lock()
	defer b.mu.Unlock()
	events := b.events
	b.events = nil
	return events
}
