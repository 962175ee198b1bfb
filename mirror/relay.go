package mirror

import (
	"sync"

	"geomq/geo"
	"geomq/internal/sys"
)

// A replica that pulls from a relay confirms its entries to that relay, whose own link passes the position on. Each session on
// the way has compared its two copies, and accepts only offsets that it has carried. A position that reaches the origin
// therefore refers to the origin's entries, which would not hold for a report on another connection.

// maxRelays ends the journey of a position between relays that pull from each other.
const maxRelays = 4

// Relay passes the position of a replica that pulls from this region on to the link's holder. It does not block. Without a
// session the position is dropped, and the replica repeats it with its next heartbeat.
func (l *Link) Relay(p Progress) {
	if outbox := l.outbox.Load(); outbox != nil && p.Region != l.cfg.To && p.Relays < maxRelays {
		outbox.put(p)
	}
}

// positionOutbox holds the latest unsent position of each region, for one session. It is safe for concurrent use.
type positionOutbox struct {
	filled sys.Signal

	mu        sync.Mutex
	positions map[geo.Region]Progress
}

func (o *positionOutbox) put(p Progress) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.positions == nil {
		o.positions = map[geo.Region]Progress{}
	}
	o.positions[p.Region] = p
	o.filled.Notify()
}

func (o *positionOutbox) take() positionsToRelay {
	o.mu.Lock()
	defer o.mu.Unlock()
	taken := o.positions
	o.positions = nil
	return taken
}

// positionsToRelay is the event by which a sink receives the content of its outbox.
type positionsToRelay map[geo.Region]Progress

func (positionsToRelay) event() {}

func (s *Sink) relay(positions positionsToRelay) (actions []Action) {
	if s.state != sinkStreaming {
		return nil
	}
	for _, p := range positions {
		m := &relayed{session: s.cfg.Session, region: p.Region, last: min(p.Last, s.handed), relays: p.Relays + 1, flushed: p.Flushed}
		actions = append(actions, Send{m})
	}
	return actions
}
