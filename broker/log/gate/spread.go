package gate

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/geo"
)

// QueueInfix precedes a message's original subject on its way into a queue. The streams of external servers capture it.
const QueueInfix = "x.y."

// QueueSubject is the prefix of the subjects of queues. No queue captures the topics of a log with several queues.
// Instead the server maps each publish to the subject of its key's queue, which stores it under the original
// subject.
//
// Clients cannot publish there directly, because such publishes are mapped away and mappings apply only once. To make
// JetStream publish there, they would need the token in the subject. The token depends on the queue assignment as well
// as the secret, so a broker with an outdated assignment gets "no responders" and never writes to the wrong queue.
//
// Like BlockedSubject, it is outside "geomq." because permissions are checked after mapping.
const QueueSubject = "GEOMQ.Q."

// QueuesPrefix returns the prefix that precedes the queue number in a log's queue subjects.
func QueuesPrefix(log geo.LogName, s geo.Spread, token func(string) string) string {
	start := QueueSubject
	if s.Header != "" {
		start = RoutedSubject
	}
	return start + token(fmt.Sprintf("%s over %s", log, s)) + "."
}

// Spread unblocks the topics of a log and routes each message to the queue that s selects. A
// publish to a fenced or unavailable queue gets a "no responders" error. Messages without a key avoid the queues in
// away. The routing applies until Shut or the next call.
func (g *Gate) Spread(log geo.LogName, topics []geo.Topic, s geo.Spread, away ...geo.Queue) error {
	if !s.Several() {
		return g.admit(topics, &Route{Log: log})
	}
	g.openRouter(log, topics, s, away)
	if err := g.route(log, topics, s, away); err != nil {
		return err
	}
	g.closeRouters(func(r *keyRouter) bool { return r.Log == log && r.Spread != s })
	return nil
}

// route installs the mappings for s.
func (g *Gate) route(log geo.LogName, topics []geo.Topic, s geo.Spread, away []geo.Queue) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.permit(); err != nil {
		return err
	}
	app, err := g.cfg.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return fmt.Errorf("route %s to its queues: %w", log, err)
	}
	g.routes.Store(nil)
	toQueues := &Route{Log: log, Spread: s, away: away}
	if s.Header != "" {
		toQueues.Relay = relayPrefix(g.routerPrefix(log, s))
	}
	for _, topic := range topics {
		route := g.mappingsOf(log, topic, s, away)
		if g.suspended[topic] == 0 {
			if err := addMappings(g.cfg.Server(), route); err != nil {
				return fmt.Errorf("route %s to its queues: %w", log, err)
			}
			// A blocked topic stays blocked up to here, because the older mapping wins.
			g.removeMappings(app, append(g.spread[topic], Mapping{Source: string(topic)}), route)
		}
		g.spread[topic] = route
		g.logs[topic] = toQueues
		delete(g.blocked, topic)
	}
	return nil
}

func (g *Gate) mappingsOf(log geo.LogName, topic geo.Topic, s geo.Spread, away []geo.Queue) []Mapping {
	if s.Header != "" {
		return []Mapping{mappingToRouter(topic, g.routerPrefix(log, s))}
	}
	return MappingsOf(topic, s, QueuesPrefix(log, s, g.cfg.Token), away...)
}

// removeMappings removes the mappings in old whose source is not in kept. The caller must hold g.mu.
func (g *Gate) removeMappings(app *server.Account, old, kept []Mapping) {
	removed := false
	for _, m := range old {
		if !slices.ContainsFunc(kept, func(k Mapping) bool { return k.Source == m.Source }) {
			removed = app.RemoveMapping(m.Source) || removed
		}
	}
	if removed {
		_ = g.domainLast(app) // cannot fail: the mappings are unchanged
	}
}

func addMappings(s *server.Server, all []Mapping) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	for _, m := range all {
		if err := app.AddWeightedMappings(m.Source, m.weighted()...); err != nil {
			return fmt.Errorf("map %s to its queue: %w", m.Source, err)
		}
	}
	return nil
}
