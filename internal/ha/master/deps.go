package master

import (
	"context"
	"log/slog"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/logs"
	"geomq/mirror"
)

// Deps are the dependencies of a Member.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Log    *slog.Logger
	Queues Queues
	Worker Worker
	// Restored reports that the data directory was restored from a copy, so the node may have forgotten promises.
	Restored bool

	// Logs returns all logs of the node, including control logs.
	Logs func() []*logs.Log
	// Written returns the configured logs that the region writes.
	Written func() []configs.Log
	// Topics returns the topics to which the region's producers publish.
	Topics func() []geo.Topic
	// Stream returns the configuration of a log's origin stream.
	Stream func(*logs.Log) broker.LogConfig
	// Asker queries the log positions of other nodes by name. Send sends them election messages.
	Asker mirror.Querier
	Send  func(ctx context.Context, node geo.Region, request []byte) (answer []byte, err error)
	// Answer starts serving the links of other regions, which connect to the master.
	Answer func(context.Context) error
	// Refusal returns why this node has no disk space for producers, or "". SpaceElsewhere reports whether another node
	// of the region has.
	Refusal        func() string
	SpaceElsewhere func(context.Context) bool
	// Unopened returns an error if any of the node's logs is not open.
	Unopened func() error
}

// Worker runs the region's own logs on a node.
type Worker interface {
	// Lead opens and runs a log as its origin until ctx is cancelled.
	Lead(ctx context.Context, log *logs.Log)
	// Copy replicates a log from the master until ctx is cancelled.
	Copy(ctx context.Context, log *logs.Log)
	// Rest runs change while the copy's link is paused.
	Rest(ctx context.Context, log *logs.Log, change func(context.Context) error) error
	// Mending describes the repair of a copy that is in progress, or returns "".
	Mending(log *logs.Log) string
}

// Queues provides the queue layouts of logs.
type Queues interface {
	// Known returns the newest generation of a region's log.
	Known(log geo.LogName, origin geo.Region) (g logs.Generation, known bool)
	// Inherit applies the generation decided by earlier masters, overriding local state.
	Inherit(logs.Generation)
	// Adopt applies a newly decided generation.
	Adopt(logs.Generation)
	// Shut records that producers are not routed to any queue.
	Shut()
}
