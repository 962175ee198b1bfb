package virtual

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/group"
)

// groupMonitor starts delivery to the push subscribers of groups, and deletes groups that have reached their inactive
// threshold. It acts only on the region's leader, and belongs to the goroutine that runs Server.serve.
type groupMonitor struct {
	srv     *Server
	configs map[*group.Client]*server.ConsumerConfig // decoded once
	active  map[*group.Definition]time.Time          // when a group last had members
}

// tick reports whether there are push consumers to watch.
func (m *groupMonitor) tick(ctx context.Context) (busy bool) {
	catalog := m.srv.cfg.Catalog
	// The maps are rebuilt on every tick, which drops the entries of deleted groups.
	configs, active := m.configs, m.active
	m.configs, m.active = map[*group.Client]*server.ConsumerConfig{}, map[*group.Definition]time.Time{}
	if !m.srv.groups.isLeader() {
		return false
	}
	for _, g := range catalog.Groups() {
		if g.Deleted || g.Client == nil {
			continue
		}
		for _, client := range catalog.Clients(g) {
			cfg := configs[client]
			if cfg == nil {
				cfg = new(clientConfig(client))
			}
			m.configs[client] = cfg
			if cfg.DeliverSubject != "" {
				m.bind(client, cfg)
				busy = true
			}
		}
		if threshold := m.configs[g.Client].InactiveThreshold; threshold > 0 && !g.Managed() {
			m.expire(ctx, g, active[g], threshold)
		}
	}
	return busy
}

// bind starts delivery if a client is subscribed to the consumer's deliver subject.
func (m *groupMonitor) bind(client *group.Client, cfg *server.ConsumerConfig) {
	stream, ok := m.srv.stream(client.Stream)
	sender, err := m.srv.cfg.Broker.Sender()
	if !ok || err != nil || !sender.Bound(cfg.DeliverSubject, cfg.DeliverGroup) {
		return
	}
	if one, err := m.srv.openSession(stream, client.Consumer, nil); err == nil {
		one.push(cfg, client)
	}
}

func (m *groupMonitor) expire(ctx context.Context, g *group.Definition, active time.Time, threshold time.Duration) {
	catalog := m.srv.cfg.Catalog
	if active.IsZero() || !catalog.Idle(g) || g.Paused(time.Now()) {
		active = time.Now()
	}
	m.active[g] = active
	if time.Since(active) < threshold+membershipDelay {
		return
	}
	m.active[g] = time.Now()
	go func() {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		defer m.srv.locks.Lock(g.Client.Consumer)()
		if catalog.Group(g.Name) != g {
			return
		}
		if err := catalog.DeleteGroup(ctx, g.Name); err != nil {
			m.srv.cfg.Log.Warn("could not delete an inactive consumer group", "group", g.Name, "error", err)
			return
		}
		m.srv.cfg.Log.Info("deleted a consumer group that had reached its inactive threshold", "group", g.Name, "threshold", threshold)
	}()
}

// membershipDelay covers the time until all regions know of a new member.
const membershipDelay = 10 * time.Second
