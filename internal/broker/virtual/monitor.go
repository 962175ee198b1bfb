package virtual

import (
	"context"
	"slices"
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

	// watched are those of all that had a deliver subject or an inactive threshold at selectedAt.
	all, watched []*group.Definition
	selectedAt   time.Time
}

// selectInterval is how soon a deliver subject is noticed that only a superseded definition has.
const selectInterval = 2 * time.Second

// tick reports whether there are push consumers to watch.
func (m *groupMonitor) tick(ctx context.Context) (busy bool) {
	catalog := m.srv.cfg.Catalog
	if !m.srv.groups.isLeader() {
		*m = groupMonitor{srv: m.srv}
		return false
	}
	// The maps are rebuilt, which drops the entries of deleted groups.
	configs, active := m.configs, m.active
	m.active = map[*group.Definition]time.Time{}
	groups := m.watched
	if all := catalog.Groups(); !slices.Equal(all, m.all) || time.Since(m.selectedAt) > selectInterval {
		groups = all
		m.all = all
		m.selectedAt = time.Now()
		m.configs = make(map[*group.Client]*server.ConsumerConfig, len(configs))
	}
	m.watched = nil
	for _, g := range groups {
		if g.Deleted || g.Client == nil {
			continue
		}
		watched := false
		for _, client := range catalog.Clients(g) {
			cfg := configs[client]
			if cfg == nil {
				cfg = new(clientConfig(client))
			}
			m.configs[client] = cfg
			if cfg.DeliverSubject != "" {
				m.bind(client, cfg)
				busy = true
				watched = true
			}
		}
		if threshold := m.configs[g.Client].InactiveThreshold; threshold > 0 && !g.Managed() {
			m.expire(ctx, g, active[g], threshold)
			watched = true
		}
		if watched {
			m.watched = append(m.watched, g)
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

// sweptSessions is the average number of quiet sessions that one tick maintains. That finds new parts, retried dead letters, and
// clients that have unsubscribed without disconnecting.
const sweptSessions = 32

// sessionMonitor maintains the sessions. It belongs to the goroutine that runs Server.serve.
type sessionMonitor struct {
	srv    *Server
	groups []*group.Definition // as of the last tick
}

// tick reports whether there are sessions.
func (m *sessionMonitor) tick() (busy bool) {
	catalog := m.srv.cfg.Catalog
	groups := catalog.Groups()
	redefined := !slices.Equal(groups, m.groups)
	m.groups = groups
	sessions := m.srv.allSessions()
	due := time.Now().Add(-time.Duration(len(sessions)/sweptSessions) * tickInterval)
	for _, one := range sessions {
		g := one.quietGroup(due)
		if g == nil || (redefined && catalog.Group(g.Name) != g) {
			one.tick()
		}
	}
	return len(sessions) > 0
}
