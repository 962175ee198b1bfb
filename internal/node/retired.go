package node

import (
	"context"

	"geomq/geo"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/service/logs"
)

// retiredNode implements logadmin.RetiredNode.
type retiredNode struct{ *planner }

func (r retiredNode) Retired(id geo.CommitLog) *logs.Log {
	return r.retiredWorker(id).Log
}

func (r retiredNode) StartReplica(id geo.CommitLog) { r.addWorkers(id.Log, []geo.CommitLog{id}) }

func (r retiredNode) StopReplica(id geo.CommitLog) { r.dropWorker(id) }

func (r retiredNode) DropView(ctx context.Context, log geo.LogName) {
	r.components.views.Drop(ctx, log)
}

func (r retiredNode) Remove(ctx context.Context, id geo.CommitLog) error {
	if id.Origin == logs.ViewRegion {
		return r.components.views.Remove(ctx, id)
	}
	remove := func(ctx context.Context, w *worker) error {
		if err := r.shared.Records.Deletions.Drop(ctx, id); err != nil {
			return err
		}
		return w.copy.Remove(ctx)
	}
	if w := r.workers.of(id); w != nil {
		return w.copy.Pause(ctx, func(ctx context.Context) error { return remove(ctx, w) })
	}
	w := r.retiredWorker(id)
	if err := remove(ctx, w); err != nil || !w.IsOwn() {
		return err
	}
	return r.shared.DataDir.Checkpoints.Removed(id.Stream())
}

func (r retiredNode) PauseGroups(ctx context.Context, log *logs.Log) {
	known := r.metadata.positions.Definitions()
	groups.Pause(ctx, log, groups.ScopeOnce(known))
}
