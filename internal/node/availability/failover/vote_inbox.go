package failover

import (
	"slices"
	"sync"

	"geomq/geo/vote"
	"geomq/internal/sys"
)

// inbox is an unbounded event queue with one reader.
type inbox struct {
	ready sys.Signal // signals that there may be events

	mu     sync.Mutex // guards events
	events []vote.Event
}

func newInbox() inbox { return inbox{ready: sys.NewSignal()} }

func (i *inbox) put(e vote.Event) {
	i.mu.Lock()
	if heartbeat, ok := e.(vote.Heartbeat); !ok || !i.holds(heartbeat) {
		i.events = append(i.events, e)
	}
	i.mu.Unlock()
	i.ready.Notify()
}

// holds reports whether an identical heartbeat is queued, so that they do not pile up.
func (i *inbox) holds(heartbeat vote.Heartbeat) bool {
	return slices.Contains(i.events, vote.Event(heartbeat))
}

func (i *inbox) take() []vote.Event {
	i.mu.Lock()
	defer i.mu.Unlock()
	events := i.events
	i.events = nil
	return events
}
