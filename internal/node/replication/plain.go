package replication

import (
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/gossip"
	"geomq/mirror"
)

// plainDelay is how long no older client must have been connected before a non-empty log switches to the plain form.
// After a start, such clients need time to reconnect.
const plainDelay = time.Minute

// plain tracks whether replicas may be written in the plain form (entry.Entry.Stored).
type plain struct {
	mu        sync.Mutex // guards the fields below
	checkedAt time.Time
	older     string    // a connected client that cannot read the plain form, as of the last check
	since     time.Time // when such a client was last seen
}

// Plain reports whether all readers of this node's replicas support the plain form: the nodes that share a broker's
// streams, the versions to which an upgrade may be rolled back, and the connected clients. A non-empty log also waits
// until all regions are reachable.
func (mgr *Manager) Plain(empty bool) bool {
	nodes := mgr.Gossip.Nodes()
	if slices.ContainsFunc(nodes, func(m gossip.Node) bool { return m.Protocol < mirror.PlainVersion }) {
		return false
	}
	reachable := func(r geo.Region) int {
		return len(slices.DeleteFunc(slices.Clone(nodes), func(m gossip.Node) bool { return m.Region != r }))
	}
	if reachable(mgr.Config.Region) < mgr.Config.Broker.Brokers {
		return false
	}
	older, since := mgr.olderReader(empty)
	if empty || older {
		return !older
	}
	return time.Since(since) > plainDelay && !slices.ContainsFunc(mgr.Settings.Current().Regions, func(r geo.Region) bool { return reachable(r) == 0 })
}

// olderReader reports whether a client that cannot read the plain form is connected to this broker, and when one was
// last seen, or else when the node started. Unless urgent is set, the result may be a second old.
func (mgr *Manager) olderReader(urgent bool) (now bool, last time.Time) {
	p := &mgr.plain
	p.mu.Lock()
	defer p.mu.Unlock()
	if urgent || time.Since(p.checkedAt) > time.Second {
		before := p.older
		p.checkedAt, p.older = time.Now(), olderAmong(mgr.Broker.Clients())
		if p.older != "" && before == "" {
			mgr.Log.Warn("replicas keep the old header format while a client built with an older client package is connected: rebuild that client", "connection", p.older)
		}
	}
	if p.older != "" {
		p.since = time.Now()
	}
	if p.since.IsZero() {
		p.since = mgr.Started
	}
	return p.older != "", p.since
}

// olderAmong returns the name of a geomq consumer connection that does not announce support for the plain form, or "".
func olderAmong(names []string) string {
	at := slices.IndexFunc(names, func(name string) bool {
		reads := slices.ContainsFunc([]string{"geomq sub", "geomq group ", "geomq import"}, func(kind string) bool { return strings.HasPrefix(name, kind) })
		return reads && !strings.HasSuffix(name, entry.PlainReader)
	})
	if at < 0 {
		return ""
	}
	return names[at]
}
