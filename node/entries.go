package node

import (
	"context"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/logs"
)

// entryNode adapts a Node for package entries.
type entryNode struct{ node *Node }

func (e entryNode) Logs() []*logs.Log            { return e.node.workers.logs() }
func (e entryNode) Configured() []configs.Log    { return e.node.logs.All() }
func (e entryNode) Problem(log *logs.Log) string { return e.node.workers.of(log.ID).problem() }

func (e entryNode) QueueFor(log geo.LogName, subject string) geo.CommitLog {
	return e.node.queues.QueueFor(log, subject)
}

func (e entryNode) Retired(id geo.CommitLog) *logs.Log {
	if !e.node.retired.Retired(id) {
		return nil
	}
	return e.node.retiredWorkers.of(e.node, id).Log
}

func (e entryNode) BeginDeletion(ctx context.Context, log *logs.Log) (end func(), err error) {
	return e.node.workerOf(log).origin.BeginDeletion(ctx)
}

func (e entryNode) Removed(ctx context.Context, log *logs.Log) {
	e.node.retired.DropView(ctx, log.ID)
}

func (e entryNode) Holder(ctx context.Context, region geo.Region) (*admin.Client, error) {
	return e.node.peers.Holder(ctx, region)
}

func (e entryNode) Peer(name string) (*admin.Client, error) { return e.node.peers.Named(name) }
