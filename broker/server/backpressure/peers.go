package backpressure

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// pressureSubject is in the system account, whose route carries no messages of clients.
	pressureSubject = "$GEOMQ.MEMORY"
	// A broker repeats its pressure at announceInterval. It expires after pressureTimeout, in case that broker fails.
	announceInterval, pressureTimeout = 20 * time.Millisecond, time.Second
	maxInboxes                        = 1024
)

// pressure is what a broker asks the others to slow down. It cannot do so itself, because it must keep reading its routes.
type pressure struct {
	Broker     string `json:"broker"`
	Publishes  bool   `json:"publishes,omitempty"`
	Deliveries bool   `json:"deliveries,omitempty"`
	// Inboxes are the subscriptions of its clients that have backlogs.
	Inboxes []string `json:"inboxes,omitempty"`

	at time.Time // when it was sent or received
}

func (p *pressure) isSet() bool { return p.Publishes || p.Deliveries || len(p.Inboxes) > 0 }

// peers exchanges pressures with the other brokers of the cluster.
type peers struct {
	name     string
	conn     *nats.Conn
	sent     pressure // used by announce only
	received sync.Map // has the last *pressure of each other broker, with sorted inboxes
	retrying sync.Map // has the waiters of retry as keys
}

func (p *peers) listen(conn *nats.Conn) error {
	p.conn = conn
	_, err := conn.Subscribe(pressureSubject, func(m *nats.Msg) {
		state := &pressure{at: time.Now()}
		if json.Unmarshal(m.Data, state) == nil && state.Broker != p.name {
			slices.Sort(state.Inboxes)
			p.received.Store(state.Broker, state)
		}
	})
	return err
}

func (p *peers) announce(state pressure, now time.Time) {
	changed := state.Publishes != p.sent.Publishes || state.Deliveries != p.sent.Deliveries || state.isSet() != p.sent.isSet()
	due := state.isSet() && now.Sub(p.sent.at) >= announceInterval
	if !changed && !due {
		return
	}
	state.Broker = p.name
	state.at = now
	p.sent = state
	body, _ := json.Marshal(state) // strings and booleans
	for int64(len(body)) > p.conn.MaxPayload() && len(state.Inboxes) > 0 {
		state.Inboxes = state.Inboxes[:len(state.Inboxes)/2]
		body, _ = json.Marshal(state)
	}
	_ = p.conn.Publish(pressureSubject, body) // a lost one is repeated, or its predecessor expires
}

func (p *peers) any(now time.Time, match func(*pressure) bool) bool {
	for _, value := range p.received.Range {
		if state := value.(*pressure); now.Sub(state.at) < pressureTimeout && match(state) {
			return true
		}
	}
	return false
}

// full reports whether another broker has too many publishes.
func (p *peers) full(now time.Time) bool {
	return p.any(now, func(state *pressure) bool { return state.Publishes })
}

// refuses reports whether deliveries to an inbox at another broker must wait.
func (p *peers) refuses(inbox string, now time.Time) bool {
	return p.any(now, func(state *pressure) bool {
		_, exact := slices.BinarySearch(state.Inboxes, inbox)
		_, wildcard := slices.BinarySearch(state.Inboxes, inbox[:strings.LastIndexByte(inbox, '.')+1]+"*")
		return state.Deliveries || exact || wildcard
	})
}
