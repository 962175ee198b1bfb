package status

import (
	"slices"

	"geomq/configs"
	"geomq/internal/admin/api"
)

// Regions lists the configured regions and those known to gossip.
func (c *Collector) Regions() []api.Region {
	var regions []api.Region
	current := c.Settings.Current()
	placement := current.Placement()
	for _, name := range current.Regions {
		region := api.Region{Name: name, Configured: true, State: api.RegionUnknown, Nodes: []api.Node{}}
		region.ManualFailover = c.Config.Failover.Takeover == configs.TakeoverManual
		if current.Role != configs.RoleWitness {
			region.FailoverOrder = placement.FailoverOrder(name, current.Regions)
		}
		regions = append(regions, region)
	}
	for _, peer := range c.Peers() {
		at := slices.IndexFunc(regions, func(r api.Region) bool { return r.Name == peer.Region })
		if at < 0 {
			at = len(regions)
			regions = append(regions, api.Region{Name: peer.Region})
		}
		regions[at].Nodes = append(regions[at].Nodes, peer)
		regions[at].State = api.RegionUp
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

// Peers implements apiserver.Backend.
func (c *Collector) Peers() []api.Node {
	members := c.Gossip.Members
	if members == nil {
		return nil
	}
	var peers []api.Node
	for _, m := range members.Nodes() {
		if m.Region != c.Config.Region && c.Membership.Of(m.Region).Gone {
			continue // removed regions are not queried
		}
		peers = append(peers, api.Node{
			Region: m.Region, Name: m.Name, Boot: m.Boot, Version: m.Version, Started: m.Started,
			NATS: m.NATS, Admin: m.Admin, RocketMQ: m.RocketMQ, Self: m.Boot == c.Boot, Answering: true,
		})
	}
	return peers
}

// withAbsent adds the expected brokers of this region that gossip has declared dead.
func (c *Collector) withAbsent(regions []api.Region) []api.Region {
	members := c.Gossip.Members
	at := slices.IndexFunc(regions, func(r api.Region) bool { return r.Name == c.Config.Region })
	if at < 0 || members == nil {
		return regions
	}
	own, all := &regions[at], max(c.Config.Broker.Brokers, len(c.Config.Broker.Nodes))
	for _, gone := range members.Gone(c.Config.Region) {
		if len(own.Nodes) < all && !c.wasRemoved(gone.Name) {
			own.Nodes = append(own.Nodes, api.Node{Region: gone.Region, Name: gone.Name})
		}
	}
	return regions
}

// wasRemoved reports whether a former node of this region is no longer a member of its cluster.
func (c *Collector) wasRemoved(node string) bool {
	if !c.Config.Broker.Clustered() || c.Stall.Reason() != "" { // a stalled broker may block
		return false
	}
	_, isMember := c.Broker.Membership().Find(node)
	return !isMember
}
