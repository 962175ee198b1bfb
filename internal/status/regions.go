package status

import (
	"slices"

	"geomq/admin"
)

// Regions lists the configured regions and those known to gossip.
func (k *Collector) Regions() []admin.Region {
	var regions []admin.Region
	for _, name := range k.Logs.Regions {
		regions = append(regions, admin.Region{Name: name, Configured: true, State: admin.RegionUnknown, Nodes: []admin.Node{}})
	}
	for _, peer := range k.Peers() {
		at := slices.IndexFunc(regions, func(r admin.Region) bool { return r.Name == peer.Region })
		if at < 0 {
			at = len(regions)
			regions = append(regions, admin.Region{Name: peer.Region})
		}
		regions[at].Nodes = append(regions[at].Nodes, peer)
		regions[at].State = admin.RegionUp
	}
	table, _ := k.Decisions.Now()
	for i := range regions {
		regions[i].Standing = table.Of(regions[i].Name)
		if len(regions[i].Nodes) == 0 {
			regions[i].Stopped = k.History.Stopped(regions[i].Name)
		}
	}
	return regions
}

// Peers implements admin.Backend.
func (k *Collector) Peers() []admin.Node {
	members := k.Gossip.Members
	if members == nil {
		return nil
	}
	var peers []admin.Node
	for _, m := range members.Nodes() {
		if m.Region != k.Logs.Region && k.Membership.Of(m.Region).Gone {
			continue // removed regions are not queried
		}
		peers = append(peers, admin.Node{
			Region: m.Region, Name: m.Name, Boot: m.Boot, Version: m.Version, Started: m.Started,
			NATS: m.NATS, Admin: m.Admin, Self: m.Boot == k.Boot, Answering: true,
		})
	}
	return peers
}

// withAbsent adds the expected brokers of this region that gossip has declared dead.
func (k *Collector) withAbsent(regions []admin.Region) []admin.Region {
	members := k.Gossip.Members
	at := slices.IndexFunc(regions, func(r admin.Region) bool { return r.Name == k.Logs.Region })
	if at < 0 || members == nil {
		return regions
	}
	own, all := &regions[at], max(k.Logs.Broker.Brokers, len(k.Logs.Broker.Nodes))
	for _, gone := range members.Gone(k.Logs.Region) {
		if len(own.Nodes) < all {
			own.Nodes = append(own.Nodes, admin.Node{Region: gone.Region, Name: gone.Name})
		}
	}
	return regions
}
