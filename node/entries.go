package node

import (
	"context"

	"geomq/geo"
	"geomq/internal/service/logs"
)

// entryNode adapts a Node for package logadmin.
type entryNode struct{ node *Node }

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
