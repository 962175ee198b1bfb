package gate

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server/gsl"

	"geomq/geo"
	"geomq/geo/entry"
)

// Route describes what the server does with a publish to a topic. It is immutable.
type Route struct {
	// Blocked is set if producers get "no responders". The other fields are then zero.
	Blocked bool
	Log     geo.LogName
	Spread  geo.Spread
	// Relay is not empty if publishes pass a router. To stay behind them, a message for a queue must have it before its subject.
	Relay string

	away []geo.Queue
}

var blockedRoute = &Route{Blocked: true}

// QueueOf returns the queue of a message. One that may go to any queue goes to the available one whose turn it is.
func (r *Route) QueueOf(subject string, header []byte, turn int) geo.Queue {
	if queue, keyed := r.Spread.Of(subject); keyed {
		return queue
	}
	queue := geo.Queue(turn % r.Spread.Queues)
	if r.Spread.Header != "" {
		if key := entry.Value(header, r.Spread.Header); len(key) > 0 {
			return r.Spread.OfKey(key)
		}
		if id := entry.Value(header, entry.MessageID); len(id) > 0 {
			queue = r.Spread.OfKey(id)
		}
	}
	for skipped := 0; skipped < r.Spread.Queues && slices.Contains(r.away, queue); skipped++ {
		queue = (queue + 1) % geo.Queue(r.Spread.Queues)
	}
	return queue
}

// Routes is the state of a Gate at one moment, for messages that bypass the server's mappings. It is immutable.
type Routes struct{ byTopic *gsl.GenericSublist[*Route] }

// Of returns the route of a subject, or nil if it is neither blocked nor a topic that Gate.Spread has opened.
func (r *Routes) Of(subject string) (found *Route) {
	r.byTopic.Match(subject, func(route *Route) {
		if found == nil || route.Blocked {
			found = route
		}
	})
	return found
}

// Routes returns the current routes. They include every change whose call has returned.
func (g *Gate) Routes() *Routes {
	if routes := g.routes.Load(); routes != nil {
		return routes
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	routes := &Routes{gsl.NewSublist[*Route]()}
	// Insert fails only for an invalid subject, which no topic is.
	for topic, route := range g.logs {
		_ = routes.byTopic.Insert(string(topic), route)
	}
	for topic := range g.blocked {
		_ = routes.byTopic.Insert(string(topic), blockedRoute)
	}
	for topic := range g.suspended {
		_ = routes.byTopic.Insert(string(topic), blockedRoute)
	}
	g.routes.Store(routes)
	return routes
}
