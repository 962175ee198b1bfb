package node

import (
	"context"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/feature/groups"
	"geomq/internal/service/logs"
)

// retiredWorkers holds idle workers for operations on retired logs. They are not in the node's workerSet.
type retiredWorkers struct {
	mu   sync.Mutex // guards byID
	byID map[geo.CommitLog]*worker
}

func (w *retiredWorkers) of(n *Node, id geo.CommitLog) *worker {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byID == nil {
		w.byID = map[geo.CommitLog]*worker{}
	}
	if w.byID[id] == nil {
		w.byID[id] = n.workerWithoutLink(id, configs.Log{Name: id.Log})
		w.byID[id].Update(func(s *logs.State) { s.Open, s.Fenced = true, "it is retired" })
	}
	return w.byID[id]
}

// retiredNode adapts a Node for package logadmin.
type retiredNode struct{ node *Node }

func (r retiredNode) Retired(id geo.CommitLog) *logs.Log {
	return r.node.retiredWorkers.of(r.node, id).Log
}

func (r retiredNode) StartReplica(id geo.CommitLog) { r.node.addWorkers(id.Log, []geo.CommitLog{id}) }

func (r retiredNode) StopReplica(id geo.CommitLog) { r.node.dropWorker(id) }

func (r retiredNode) DropView(ctx context.Context, log geo.LogName) { r.node.views.Drop(ctx, log) }

func (r retiredNode) Remove(ctx context.Context, id geo.CommitLog) error {
	n := r.node
	if id.Origin == logs.ViewRegion {
		return n.views.Remove(ctx, id)
	}
	remove := func(ctx context.Context, w *worker) error {
		if err := n.shared.Records.Forget(ctx, id); err != nil {
			return err
		}
		return w.copy.Remove(ctx)
	}
	if w := n.workers.of(id); w != nil {
		return w.copy.Pause(ctx, func(ctx context.Context) error { return remove(ctx, w) })
	}
	w := n.retiredWorkers.of(n, id)
	if err := remove(ctx, w); err != nil || !w.IsOwn() {
		return err
	}
	return n.shared.DataDir.Checkpoints.Removed(id.Stream())
}

func (r retiredNode) PauseGroups(ctx context.Context, log *logs.Log) {
	known, _ := r.node.positions.Definitions()
	groups.Pause(ctx, log, groups.ScopeOnce(known))
}
