package gate

import (
	"fmt"
	"slices"
	"strings"

	"geomq/broker/server/datadir"
	"geomq/geo"
)

// RoutedSubject replaces QueueSubject for logs whose key is a header. It is below "geomq.", where a keyRouter can
// publish and clients cannot.
const RoutedSubject = "geomq.q."

// routerPrefix returns the prefix at which this broker's router receives messages for a log whose key is a header. It
// differs between brokers, so that each serves only its own clients.
func (g *Gate) routerPrefix(log geo.LogName, s geo.Spread) string {
	return QueueSubject + g.cfg.Token(fmt.Sprintf("%s over %s at %s", log, s, g.cfg.Name)) + "."
}

// relayPrefix returns the Route.Relay of the router at that prefix.
func relayPrefix(routerPrefix string) string {
	return RoutedSubject + "relay." + strings.TrimPrefix(routerPrefix, QueueSubject)
}

// openRouter starts a keyRouter for a log whose key is a header, and waits briefly until it has subscribed. Until then,
// clients get "no responders".
func (g *Gate) openRouter(log geo.LogName, topics []geo.Topic, s geo.Spread, away []geo.Queue) {
	if s.Header == "" || len(topics) == 0 {
		return
	}
	g.mu.Lock()
	if g.cfg.Closed() {
		g.mu.Unlock()
		return
	}
	at := slices.IndexFunc(g.routers, func(r *keyRouter) bool { return r.Log == log && r.Spread == s })
	if at < 0 {
		at = len(g.routers)
		in := g.routerPrefix(log, s)
		g.routers = append(g.routers, openKeyRouter(g.cfg.Background, keyRouterConfig{
			Log: log, Topic: topics[0], Spread: s,
			InPrefix: in, ReplyPrefix: RoutedSubject + "replies." + strings.TrimPrefix(in, QueueSubject),
			OutPrefix: QueuesPrefix(log, s, g.cfg.Token),
			Server:    g.cfg.Server, Account: datadir.AppAccount, Wire: g.cfg.Wire, Logger: g.cfg.Log,
		}))
	}
	r := g.routers[at]
	r.SetAway(away)
	g.mu.Unlock()
	r.Await()
}

// closeRouters stops the keyRouters for which idle returns true.
func (g *Gate) closeRouters(idle func(*keyRouter) bool) {
	g.mu.Lock()
	var former []*keyRouter
	g.routers = slices.DeleteFunc(g.routers, func(r *keyRouter) bool {
		if idle(r) {
			former = append(former, r)
			return true
		}
		return false
	})
	g.mu.Unlock()
	for _, r := range former {
		r.Close()
	}
}
