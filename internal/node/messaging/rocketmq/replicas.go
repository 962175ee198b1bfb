package rocketmq

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// Every region has the same offsets, so another region serves the queues of one that is down or was removed. A listener
// is then several brokers, and has to know which of them a request is for.

// replicaDelay is how long routes wait before they offer an absent region's queues. Their listener has then noticed
// the absence too.
const replicaDelay = time.Second

// absence tracks the time during which this listener may have been in routes as another region.
type absence struct {
	mu sync.Mutex
	// since is the beginning of the current absence, or of one that has ended within failbackDelay. Otherwise it is zero.
	since time.Time
	// seenAt is when any region was last absent, and downAt when that was a current region.
	seenAt, downAt time.Time
}

// update notes whether regions are absent now.
func (a *absence) update(node Node, l listeners) {
	cfg := node.Config()
	down := slices.ContainsFunc(cfg.Regions, func(region geo.Region) bool { return l.isAbsent(node.States().Of(region)) })
	absent := down
	for _, log := range cfg.Logs {
		absent = absent || len(node.FormerOrigins(log)) > 0
	}
	now := time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	if down {
		a.downAt = now
	}
	switch {
	case absent:
		a.since = cmp.Or(a.since, now)
		a.seenAt = now
	case now.Sub(a.seenAt) > failbackDelay:
		a.since = time.Time{}
	}
}

func (a *absence) times() (since, downAt time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.since, a.downAt
}

// isAbsent reports whether a region cannot serve its own queues. A drained region can, until it is stopped.
func (l listeners) isAbsent(decision states.Decision) bool {
	return decision.State == states.Down || (decision.State.Away() && !l[decision.Region].running)
}

// namesBrokers reports whether a client may be one that names the broker in its requests. Java clients do from 4.9.8
// on. Go clients do after v2.1.2, but all report the same version.
func namesBrokers(c *remoting.Command) bool {
	const java498 = 409
	return c.Language == remoting.LanguageGo || (c.Language == remoting.LanguageJava && c.Version >= java498)
}

// withReplicas adds the queues of absent regions to the route of a topic.
func (s *Server) withReplicas(route []broker, t topic, holders []geo.Region) []broker {
	since, _ := s.absence.times()
	if since.IsZero() || time.Since(since) < replicaDelay {
		return route
	}
	node := s.cfg.Node
	l, decided := s.routes.listeners(), node.States()
	for i, origin := range slices.Concat(holders, node.FormerOrigins(t.log)) {
		if slices.Contains(holders, origin) && !l.isAbsent(decided.Of(origin)) {
			continue
		}
		serving := decided.ServingRegion(origin, holders)
		if serving == origin || l[serving].address == "" {
			continue
		}
		route = slices.DeleteFunc(route, func(b broker) bool { return b.name == string(origin) })
		route = append(route, broker{name: string(origin), address: aliasOf(l[serving].address, i+1), read: max(len(t.readQueues(node, origin)), 1)})
	}
	return route
}

// aliasOf returns another spelling of an address, with leading zeros in the port. Clients open a connection for each
// spelling. The lanes of a push consumer thus stay apart even if its requests do not name the broker.
func aliasOf(address string, zeros int) string {
	port := strings.LastIndexByte(address, ':') + 1
	return address[:port] + strings.Repeat("0", zeros) + address[port:]
}

// streamOf returns the stream whose offsets a request for a queue refers to.
func (c *conn) streamOf(req *request, t topic, key queueKey) (string, error) {
	if req.Fields["bname"] == "" && namesBrokers(req.Command) && c.mayBeAlias(t) {
		return "", fmt.Errorf("%s also serves the queues of an absent region, and the client does not say which region it reads; "+
			"use a Go client after v2.1.2, or a Java client from 4.9.8 on", c.server.region)
	}
	origin := cmp.Or(key.origin, c.server.region)
	streams := t.readQueues(c.node, origin)
	if key.id >= len(streams) {
		return "", fmt.Errorf("topic %s has no queue %d in %s", t.name, key.id, origin)
	}
	return streams[key.id].Stream(), nil
}

// mayBeAlias reports whether the client may have opened the connection for another region's queues of a topic.
func (c *conn) mayBeAlias(t topic) bool {
	since, downAt := c.server.absence.times()
	if since.IsZero() || c.opened.Before(since) {
		return false
	}
	return time.Since(downAt) < failbackDelay || len(c.node.FormerOrigins(t.log)) > 0
}
