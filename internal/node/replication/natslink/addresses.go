package natslink

import (
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// Addresses resolves regions, and the nodes that elect a master together with this one, to broker addresses. It is safe
// for concurrent use.
type Addresses struct {
	Config   *configs.Config
	Settings logs.Settings
	Gossip   *peers.Gossip

	mu   sync.Mutex            // guards last
	last map[geo.Region]string // last known addresses, for nodes that gossip has lost
}

// IsNode reports whether name is a node rather than a region.
func (a *Addresses) IsNode(name geo.Region) bool {
	broker := a.Config.Broker
	isWitness := broker.Witness != "" && string(name) == broker.Witness
	return slices.Contains(broker.Nodes, string(name)) || isWitness
}

// RegionOf returns the region of a node or region name, or "" for an unknown node.
func (a *Addresses) RegionOf(name geo.Region) geo.Region {
	switch {
	case !a.IsNode(name):
		return name
	case string(name) != a.Config.Broker.Witness:
		return a.Config.Region
	}
	nodes := a.Gossip.Nodes()
	if at := slices.IndexFunc(nodes, func(n gossip.Node) bool { return n.Name == string(name) }); at >= 0 {
		return nodes[at].Region
	}
	return ""
}

// Of lists the brokers of a region, or of a node, as host:port or URL.
func (a *Addresses) Of(name geo.Region) []string {
	if a.IsNode(name) {
		return a.ofNode(name)
	}
	cfg, routes := a.Config, a.Settings.Current().Link.Via
	if address, ok := routes[name]; ok {
		return []string{address}
	}
	var all []string
	for _, peer := range a.Gossip.Region(name) {
		switch via, ok := routes[geo.Region(peer.Name)]; {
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
func (a *Addresses) ofNode(name geo.Region) []string {
	if via, ok := a.Settings.Current().Link.Via[name]; ok {
		return []string{via}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	nodes := a.Gossip.Nodes()
	if at := slices.IndexFunc(nodes, func(n gossip.Node) bool { return n.Name == string(name) }); at >= 0 {
		if a.last == nil {
			a.last = map[geo.Region]string{}
		}
		a.last[name] = nodes[at].NATS
	}
	if address := a.last[name]; address != "" {
		return []string{address}
	}
	return nil
}
