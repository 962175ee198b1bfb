package gate

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/geo"
)

// Suspend answers client publishes to topics with "no responders" until resume is called. Other calls for these topics may overlap
// with it. Block takes effect at once, and Admit and Spread when the last suspension ends.
func (g *Gate) Suspend(topics []geo.Topic) (resume func(), _ error) {
	if err := g.countSuspensions(topics, 1); err != nil {
		_ = g.countSuspensions(topics, -1) // the first error says why
		return nil, fmt.Errorf("suspend publishes: %w", err)
	}
	return func() {
		if err := g.countSuspensions(topics, -1); err != nil && !g.cfg.Closed() {
			g.cfg.Log.Error("could not admit producers after a change of the leader; restart the node", "error", err)
		}
	}, nil
}

func (g *Gate) countSuspensions(topics []geo.Topic, delta int) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.routes.Store(nil)
	var errs []error
	for _, topic := range topics {
		wasOpen := g.suspended[topic] == 0
		g.suspended[topic] += delta
		isOpen := g.suspended[topic] == 0
		if isOpen {
			delete(g.suspended, topic)
		}
		if isOpen != wasOpen && !g.blocked[topic] {
			errs = append(errs, g.setOpen(g.cfg.Server(), topic, isOpen))
		}
	}
	return errors.Join(errs...)
}

// setOpen switches between a topic's blocking mapping and its routes. It adds before it removes, so that no message is left unmapped.
func (g *Gate) setOpen(s *server.Server, topic geo.Topic, open bool) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	added := []Mapping{{Source: string(topic), Destinations: []string{BlockedDestination(topic)}}}
	removed := g.spread[topic]
	if open {
		added, removed = removed, added
	}
	if err := addMappings(s, added); err != nil {
		return err
	}
	g.removeMappings(app, removed, added)
	return nil
}
