package status

import (
	"slices"

	"geomq/admin"
	"geomq/configs"
)

// Regions lists the configured regions and those known to gossip.
func (c *Collector) Regions() []admin.Region {
	var regions []admin.Region
	current := c.Settings.Current()
	placement := current.Placement()
	for _, name := range current.Regions {
		region := admin.Region{Name: name, Configured: true, State: admin.RegionUnknown, Nodes: []admin.Node{}}
		if current.Role != configs.RoleWitness {
			region.FailoverOrder = placement.FailoverOrder(name, current.Regions)
		}
		regions = append(regions, region)
	}
	for _, peer := range c.Peers() {
		at := slices.IndexFunc(regions, func(r admin.Region) bool { return r.Name == peer.Region })
		if at < 0 {
			at = len(regions)
			regions = append(regions, admin.Region{Name: peer.Region})
		}
		regions[at].Nodes = append(regions[at].Nodes, peer)
		regions[at].State = admin.RegionUp
	}
	table, _ := c.Decisions.Now()
	for i := range regions {
		regions[i].Standing = table.Of(regions[i].Name)
		if len(regions[i].Nodes) == 0 {
			regions[i].Stopped = c.History.Stopped(regions[i].Name)
		}
	}
	return regions
}

// Peers implements admin.Backend.
func (c *Collector) Peers() []admin.Node {
	members := c.Gossip.Members
	if members == nil {
		return nil
	}
	var peers []admin.Node
	for _, m := range members.Nodes() {
		if m.Region != c.Logs.Region && c.Membership.Of(m.Region).Gone {
			continue // removed regions are not queried
		}
		peers = append(peers, admin.Node{
			Region: m.Region, Name: m.Name, Boot: m.Boot, Version: m.Version, Started: m.Started,
			NATS: m.NATS, Admin: m.Admin, RocketMQ: m.RocketMQ, Self: m.Boot == c.Boot, Answering: true,
		})
	}
	return peers
}

// withAbsent adds the expected brokers of this region that gossip has declared dead.
func (c *Collector) withAbsent(regions []admin.Region) []admin.Region {
	members := c.Gossip.Members
	at := slices.IndexFunc(regions, func(r admin.Region) bool { return r.Name == c.Logs.Region })
	if at < 0 || members == nil {
		return regions
	}
	own, all := &regions[at], max(c.Logs.Broker.Brokers, len(c.Logs.Broker.Nodes))
	for _, gone := range members.Gone(c.Logs.Region) {
		if len(own.Nodes) < all {
			own.Nodes = append(own.Nodes, admin.Node{Region: gone.Region, Name: gone.Name})
		}
	}
	return regions
}
