package lead

import (
	"context"
	"errors"

	"geomq/broker"
	"geomq/internal/logs"
)

// Cluster is the Lead for a region whose brokers form a cluster. Each log has a leader, which also runs the
// once-per-region tasks for that log.
type Cluster struct {
	Alone
	Node string
	// First returns the region's first reachable node.
	First func() string
}

// Writes implements Lead. The region's first reachable node is responsible for a replica that does not exist yet. If
// the leader cannot be determined, the previous answer stands.
func (c Cluster) Writes(ctx context.Context, log *logs.Log) bool {
	leader, err := log.Store.Broker.Leader(ctx, log.ID)
	if errors.Is(err, broker.ErrNoLog) {
		return c.First() == c.Node
	}
	if err != nil {
		return log.Leads.Load()
	}
	if leader != "" {
		log.Update(func(s *logs.State) { s.Home = leader })
	}
	return leader == c.Node
}
