package configs

import (
	"slices"
	"strings"

	"geomq/geo"
)

const (
	// maxNodes and maxAsyncQueues follow from the size of the election state.
	maxNodes       = 7
	maxAsyncQueues = 16_000
)

// validateNodes checks the settings of a master-slave region.
func (c *Config) validateNodes(ps *Problems) {
	b := &c.Broker
	if len(b.Nodes) == 0 {
		if b.Witness != "" {
			ps.add("broker.witness", "votes on the master among broker.nodes, which is empty; add the nodes, or remove the witness")
		}
		return
	}
	switch {
	case len(b.Nodes) == 1:
		ps.add("broker.nodes", "lists only one node; add the region's other nodes, or leave it out")
	case len(b.Nodes) > maxNodes:
		ps.add("broker.nodes", "lists %d nodes, the limit is %d", len(b.Nodes), maxNodes)
		return
	case !slices.Contains(b.Nodes, c.Node):
		ps.add("broker.nodes", "does not include this node, %s; give every node of the region the same list, and each its own name in node", quote(c.Node))
	}
	if c.Listen.Leaf != "" {
		ps.add("listen.leaf", "cannot be combined with broker.nodes, because leaf nodes stay with their broker and don't follow the master; remove one of them")
	}
	if b.Brokers > 1 {
		ps.add("broker.brokers", "is %d, a cluster, but each of broker.nodes has a broker of its own; leave brokers and routes out", b.Brokers)
	}
	c.validateAsyncQueues(ps)
	for i, name := range b.Nodes {
		c.validateNodeName(ps, index("broker.nodes", i), name)
		if slices.Index(b.Nodes, name) < i {
			ps.add(index("broker.nodes", i), "%s is a duplicate; keep one", quote(name))
		}
	}
	if b.Witness == "" {
		return
	}
	c.validateNodeName(ps, "broker.witness", b.Witness)
	if slices.Contains(b.Nodes, b.Witness) {
		ps.add("broker.witness", "%s is one of broker.nodes, which vote anyway; name a node outside of the region", quote(b.Witness))
	}
}

// validateAsyncQueues checks that the election state has room for the queues that the region writes.
func (c *Config) validateAsyncQueues(ps *Problems) {
	queues := 0
	for _, log := range c.Logs {
		if slices.Contains(log.Regions, c.Region) {
			queues += max(log.Queues, 1)
		}
	}
	if queues > maxAsyncQueues {
		ps.add("logs", "have %d queues in total, the limit is %d in a region with broker.nodes; use fewer logs or queues", queues, maxAsyncQueues)
	}
}

// validateNodeName checks the name of a node that others address by name.
func (c *Config) validateNodeName(ps *Problems, at, name string) {
	if bad := badName(name, geo.ParseRegion); bad != "" {
		ps.add(at, "%s", strings.Replace(bad, geo.ErrRegion.Error(), "not a node name", 1))
	} else if slices.Contains(c.Regions, geo.Region(name)) {
		ps.add(at, "%s is the name of a region; a node needs another one, such as %s-1", quote(name), name)
	}
}
