package lead

import (
	"context"
	"errors"

	"geomq/broker"
	"geomq/node/logs"
)

// Cluster is the Lead where a region's brokers are one cluster: each log is led by one of them, and
// what is to be done once for the region is done by who leads the log that it is about.
type Cluster struct {
	Alone
	Node string
	// First names the region's first node that answers.
	First func() string
}

// Writes implements Lead. The work for a replica that has yet to be created is done by the
// region's first node that answers. While nothing is known all stays as it is.
func (c Cluster) Writes(ctx context.Context, log *logs.Log) bool {
	leader, err := log.Store.Broker.Leader(ctx, log.ID)
	if errors.Is(err, broker.ErrNoLog) {
		return c.First() == c.Node
	}
	if err != nil {
		return log.Leads.Load()
	}
	if leader != "" {
		log.Change(func(s *logs.State) { s.Home = leader })
	}
	return leader == c.Node
}
