package logs

import (
	"context"
	"errors"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/gossip"
)

// ClusterRole is the Leadership for a region whose brokers form a cluster. Each log has a leader, which also runs the
// once-per-region tasks for that log.
type ClusterRole struct {
	StandaloneRole
	Node   string
	Gossip Gossip
}

// Gossip lists the reachable nodes of a region.
type Gossip interface {
	Region(geo.Region) []gossip.Node
}

// Writes implements Leadership. The region's first reachable node is responsible for a replica that does not exist yet. If
// the leader cannot be determined, the previous answer stands.
func (c ClusterRole) Writes(ctx context.Context, log *Log) bool {
	leader, err := log.Store.Broker.Leader(ctx, log.ID)
	if errors.Is(err, broker.ErrNoLog) {
		nodes := c.Gossip.Region(log.Region)
		return len(nodes) > 0 && nodes[0].Name == c.Node
	}
	if err != nil {
		return log.Leads.Load()
	}
	if leader != "" {
		log.Update(func(s *State) { s.Home = leader })
	}
	return leader == c.Node
}
