package virtual

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo/group"
)

// groupMonitor starts delivery to the push subscribers of groups, and deletes groups that have reached their inactive
// threshold. It acts only on the region's leader, and belongs to the goroutine that runs Server.serve.
type groupMonitor struct {
	broker  Broker
	catalog Catalog
	log     *slog.Logger
	locks   *jsapi.Locks // by stored consumer name
	names   *streamNames
	peers   *peers
	relay   *relay

	configs map[*group.Client]*server.ConsumerConfig // decoded once
	active  map[*group.Definition]time.Time          // when a group was last not idle

	// watched are those of all that had a deliver subject or an inactive threshold at selectedAt.
	all, watched []*group.Definition
	selectedAt   time.Time
}

// selectInterval is how soon a deliver subject is noticed that only a superseded definition has.
const selectInterval = 2 * time.Second

// tick reports whether there are push consumers to watch.
func (m *groupMonitor) tick(ctx context.Context) (busy bool) {
	if !m.peers.isLeader() {
		m.configs, m.active = nil, nil
		m.all, m.watched = nil, nil
		m.selectedAt = time.Time{}
		return false
	}
	// The maps are rebuilt, which drops the entries of deleted groups.
	configs, active := m.configs, m.active
	m.active = map[*group.Definition]time.Time{}
	groups := m.watched
	if all := m.catalog.Groups(); !slices.Equal(all, m.all) || time.Since(m.selectedAt) > selectInterval {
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
		for _, client := range m.catalog.Clients(g) {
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
	stream, ok := m.names.stream(client.Stream)
	sender, err := m.broker.Sender()
	if !ok || err != nil || !sender.Bound(cfg.DeliverSubject, cfg.DeliverGroup) {
		return
	}
	if one, err := m.relay.openSession(stream, client.Consumer, nil); err == nil {
		one.push(cfg, client)
	}
}

func (m *groupMonitor) expire(ctx context.Context, g *group.Definition, active time.Time, threshold time.Duration) {
	if active.IsZero() || !m.catalog.Idle(g) || g.Paused(time.Now()) {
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
		defer m.locks.Lock(g.Client.Consumer)()
		if m.catalog.Group(g.Name) != g {
			return
		}
		if err := m.catalog.DeleteGroup(ctx, g.Name); err != nil {
			m.log.Warn("could not delete an inactive consumer group", "group", g.Name, "error", err)
			return
		}
		m.log.Info("deleted a consumer group that had reached its inactive threshold", "group", g.Name, "threshold", threshold)
	}()
}

// membershipDelay covers the time until all regions know of a new member.
const membershipDelay = 10 * time.Second

// sweptSessions is the average number of quiet sessions that one tick maintains. That finds new parts, retried dead letters, and
// clients that have unsubscribed without disconnecting.
const sweptSessions = 32

// sessionMonitor maintains the sessions. It belongs to the goroutine that runs Server.serve.
type sessionMonitor struct {
	catalog  Catalog
	sessions *sessionTable
	groups   []*group.Definition // as of the last tick
}

// tick reports whether there are sessions.
func (m *sessionMonitor) tick() (busy bool) {
	groups := m.catalog.Groups()
	redefined := !slices.Equal(groups, m.groups)
	m.groups = groups
	sessions := m.sessions.all()
	due := time.Now().Add(-time.Duration(len(sessions)/sweptSessions) * tickInterval)
	for _, one := range sessions {
		g := one.quietGroup(due)
		if g == nil || (redefined && m.catalog.Group(g.Name) != g) {
			one.tick()
		}
	}
	return len(sessions) > 0
}
