package natslink

import (
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/logs"
	"geomq/internal/peers"
)

// Addresses resolves regions, and the nodes that elect a master together with this one, to broker addresses. It is safe
// for concurrent use.
type Addresses struct {
	Config   *configs.Config
	Settings logs.Settings
	Gossip   peers.Membership

	mu   sync.Mutex            // guards last
	last map[geo.Region]string // last known addresses, for nodes that gossip has lost
}

// IsNode reports whether name is a node rather than a region.
func (b *Addresses) IsNode(name geo.Region) bool {
	broker := b.Config.Broker
	return slices.Contains(broker.Nodes, string(name)) || broker.Witness != "" && string(name) == broker.Witness
}

// RegionOf returns the region of a node or region name, or "" for an unknown node.
func (b *Addresses) RegionOf(name geo.Region) geo.Region {
	switch {
	case !b.IsNode(name):
		return name
	case string(name) != b.Config.Broker.Witness:
		return b.Config.Region
	}
	nodes := b.Gossip.Nodes()
	if at := slices.IndexFunc(nodes, func(n gossip.Node) bool { return n.Name == string(name) }); at >= 0 {
		return nodes[at].Region
	}
	return ""
}

// Of lists the brokers of a region, or of a node, as host:port or URL.
func (b *Addresses) Of(name geo.Region) []string {
	if b.IsNode(name) {
		return b.ofNode(name)
	}
	cfg, detours := b.Config, b.Settings.Current().Link.Via
	if address, ok := detours[name]; ok {
		return []string{address}
	}
	var all []string
	for _, peer := range b.Gossip.Region(name) {
		switch via, ok := detours[geo.Region(peer.Name)]; {
		case name == cfg.Region && peer.Name == cfg.Node: // a node that looks for the master is not the master
		case name == cfg.Region && ok:
			all = append(all, via)
		default:
			all = append(all, peer.NATS)
		}
	}
	return all
}

// ofNode caches a node's address, because gossip forgets unreachable nodes and an election must find them when a
// partition heals.
func (b *Addresses) ofNode(name geo.Region) []string {
	if via, ok := b.Settings.Current().Link.Via[name]; ok {
		return []string{via}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	nodes := b.Gossip.Nodes()
	if at := slices.IndexFunc(nodes, func(n gossip.Node) bool { return n.Name == string(name) }); at >= 0 {
		if b.last == nil {
			b.last = map[geo.Region]string{}
		}
		b.last[name] = nodes[at].NATS
	}
	if address := b.last[name]; address != "" {
		return []string{address}
	}
	return nil
}
