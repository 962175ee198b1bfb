package gate

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/keyed"
	"geomq/geo"
)

// BothEntrances is what stands in front of a message's own subject on its way into a
// queue; each entrance fits it.
const BothEntrances = "x.y."

// Where a log has several queues, no stream captures its topics. The server maps
// what a client publishes to a subject of the queue to which the message's key
// belongs, and that queue's stream stores it under the subject that was published
// to.
//
// Clients can't go there by themselves: what they publish to such a subject is
// mapped away, and it is mapped once. JetStream, which they can make publish
// wherever they like, would have to know the token in it. It follows from the
// spread as well as from the secret, so that a broker that spreads the log in
// another way than the streams do finds nobody there, and never a wrong queue.
//
// Like ShutSubject, this one lies outside of "geomq.", where clients may not
// publish: permissions are checked behind the mapping.
const QueueSubject = "GEOMQ.Q."

// QueuesPrefix stands in front of a queue's number in the subjects at which a
// spread log is written.
func QueuesPrefix(log geo.LogName, s geo.Spread, token func(string) string) string {
	start := QueueSubject
	if s.Header != "" {
		start = RoutedSubject
	}
	return start + token(fmt.Sprintf("%s over %s", log, s)) + "."
}

// Spread lets clients publish to the topics of a log with several queues: each
// message goes to the queue that s says, or is answered with "no responders" while
// that one is fenced or away. What has no key passes by the queues that are said to
// be away. It holds until Shut, or until it is called again.
func (g *Gate) Spread(log geo.LogName, topics []geo.Topic, s geo.Spread, away ...geo.Queue) error {
	g.openRouter(log, topics, s, away)
	if err := g.lead(log, topics, s, away); err != nil {
		return err
	}
	g.dismiss(func(r *keyed.Router) bool { return r.Log == log && r.Spread != s })
	return nil
}

// lead has the server lead what clients publish by s.
func (g *Gate) lead(log geo.LogName, topics []geo.Topic, s geo.Spread, away []geo.Queue) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.permit(); err != nil {
		return err
	}
	app, err := g.cfg.Server().LookupAccount(datafolder.AppAccount)
	if err != nil {
		return fmt.Errorf("spread %s: %w", log, err)
	}
	for _, topic := range topics {
		lead := g.mappingsOf(log, topic, s, away)
		if err := addMappings(g.cfg.Server(), lead); err != nil {
			return fmt.Errorf("spread %s: %w", log, err)
		}
		// Up to here what was shut is so still: that mapping is the older one.
		g.removeMappings(app, append(g.spread[topic], Mapping{Source: string(topic)}), lead)
		g.spread[topic] = lead
		delete(g.shut, topic)
	}
	return nil
}

func (g *Gate) mappingsOf(log geo.LogName, topic geo.Topic, s geo.Spread, away []geo.Queue) []Mapping {
	if s.Header != "" {
		return []Mapping{mappingToRouter(topic, g.routerPrefix(log, s))}
	}
	return MappingsOf(topic, s, QueuesPrefix(log, s, g.cfg.Token), away...)
}

// removeMappings takes away those of old whose source is none of kept. Needs mu.
func (g *Gate) removeMappings(app *server.Account, old, kept []Mapping) {
	removed := false
	for _, m := range old {
		if !slices.ContainsFunc(kept, func(k Mapping) bool { return k.Source == m.Source }) {
			removed = app.RemoveMapping(m.Source) || removed
		}
	}
	if removed && (len(g.withheld) > 0 || len(g.virtual) > 0 || g.waits()) {
		_ = g.domainLast(app) // the same mappings as before: can't fail
	}
}

func addMappings(s *server.Server, all []Mapping) error {
	app, err := s.LookupAccount(datafolder.AppAccount)
	if err != nil {
		return err
	}
	for _, m := range all {
		if err := app.AddWeightedMappings(m.Source, m.weighted()...); err != nil {
			return fmt.Errorf("lead %s to its queue: %w", m.Source, err)
		}
	}
	return nil
}
