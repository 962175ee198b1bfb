package master

import (
	"context"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// Deps are the dependencies of a Member.
type Deps struct {
	*service.Shared
	Queues    Queues
	Workers   Workers
	Balancer  Balancer
	Files     Files
	Readiness logs.Readiness
	// ServeLinks serves the links of other regions, which connect to the master.
	ServeLinks func(context.Context) error
	// DoubleWrite decides when acknowledgements wait for the slave. It runs while this node holds the lease, and is the only
	// caller of RecordAlone and RecordDoubleWrite.
	DoubleWrite func(context.Context)
}

// Balancer reports whether another node of the region has disk space for producers.
type Balancer interface {
	SpaceElsewhere(context.Context) bool
}

// Files compares the node's configuration file with those of the region's other nodes.
type Files interface {
	// NodesWithMoreLogs returns the nodes whose last known files have all logs of this one, and others.
	NodesWithMoreLogs() []string
}

// Workers runs the region's own logs on a node.
type Workers interface {
	logs.Set
	// OriginConfig returns the configuration of a log's origin stream.
	OriginConfig(*logs.Log) (logdef.LogConfig, error)
	// Lead opens and runs a log as its origin until ctx is cancelled.
	Lead(ctx context.Context, log *logs.Log)
	// Copy replicates a log from the master until ctx is cancelled.
	Copy(ctx context.Context, log *logs.Log)
	// Pause runs change while the copy's link is paused.
	Pause(ctx context.Context, log *logs.Log, change func(context.Context) error) error
}

// Queues provides the queue layouts of logs.
type Queues interface {
	// Known returns the newest generation of a region's log.
	Known(log geo.LogName, origin geo.Region) (g logs.Generation, known bool)
	// Inherit applies the generation decided by earlier masters, overriding local state.
	Inherit(logs.Generation)
	// Adopt applies a newly decided generation.
	Adopt(logs.Generation)
	// ResetRoutes records that producers are not routed to any queue.
	ResetRoutes()
}
