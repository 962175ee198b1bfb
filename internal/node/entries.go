package node

import (
	"context"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// entryNode implements logadmin.Node.
type entryNode struct{ *planner }

func (e entryNode) Retired(id geo.CommitLog) *logs.Log {
	if !e.components.retired.Retired(id) {
		return nil
	}
	return e.retiredWorker(id).Log
}

func (e entryNode) RepairDamage(ctx context.Context, log *logs.Log, suspect geo.Ranges) error {
	return e.components.replicas.RepairDamage(ctx, log.ID, suspect)
}

func (e entryNode) Removed(ctx context.Context, log *logs.Log) {
	e.components.retired.DropView(ctx, log.ID)
}
