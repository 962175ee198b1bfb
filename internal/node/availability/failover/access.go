package failover

import (
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/gossip"
)

// Denies returns why this node does not replicate a log to a region, or "". This node's configuration decides, not the
// requester's. A requester is identified by its region, or by its node name if it is a slave. An origin may always read
// its own log, because it may have lost its disks.
func (c *Controller) Denies(id geo.CommitLog, to geo.Region) string {
	log, named := c.Configured.Named(id.Log)
	own := c.Config.Region
	switch {
	case id.Control() || to == id.Origin || c.isSlaveOf(id.Origin, to):
		return ""
	case named && slices.Contains(log.Regions, to):
		return ""
	case !slices.Contains(c.regions(), to):
		return fmt.Sprintf("%s replicates %s only to regions of the deployment, and %s is not one: geomq region add %s", own, id, to, to)
	case !named:
		return fmt.Sprintf("%s does not replicate %s, because its configuration has no log %s: add it there, or remove it from the configuration of %s", own, id, id.Log, to)
	}
	return fmt.Sprintf("%s does not replicate %s to %s, because its configuration gives %s the regions %s: remove %s from the log's regions in its own configuration, or add it in that of every region",
		own, id, to, id.Log, geo.Names(log.Regions), to)
}

// isSlaveOf reports whether name is a node of region. Slaves request their own region's logs under their node names.
func (c *Controller) isSlaveOf(region, name geo.Region) bool {
	if region == c.Config.Region && slices.Contains(c.Config.Broker.Nodes, string(name)) {
		return true
	}
	return !slices.Contains(c.regions(), name) &&
		slices.ContainsFunc(c.nodesOf(region), func(m gossip.Node) bool { return m.Name == string(name) })
}

// nodesOf returns a region's nodes known to gossip, sorted by name.
func (c *Controller) nodesOf(region geo.Region) []gossip.Node {
	return slices.DeleteFunc(c.Gossip.Nodes(), func(n gossip.Node) bool { return n.Region != region })
}
