package node

import (
	"context"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/groups"
	"geomq/internal/logs"
)

// retiredWorkers holds idle workers for operations on retired logs. They are not in the node's workerSet.
type retiredWorkers struct {
	mu   sync.Mutex // guards byID
	byID map[geo.CommitLog]*worker
}

func (f *retiredWorkers) of(n *Node, id geo.CommitLog) *worker {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID == nil {
		f.byID = map[geo.CommitLog]*worker{}
	}
	if f.byID[id] == nil {
		f.byID[id] = n.workerWithoutLink(id, configs.Log{Name: id.Log})
		f.byID[id].Update(func(s *logs.State) { s.Open, s.Fenced = true, "it is retired" })
	}
	return f.byID[id]
}

// retiredNode adapts a Node for package retired.
type retiredNode struct{ node *Node }

func (r retiredNode) Retired(id geo.CommitLog) *logs.Log {
	return r.node.retiredWorkers.of(r.node, id).Log
}

func (r retiredNode) DropView(ctx context.Context, log geo.LogName) { r.node.views.Drop(ctx, log) }

func (r retiredNode) Remove(ctx context.Context, id geo.CommitLog) error {
	n := r.node
	if id.Origin == logs.ViewRegion {
		return n.views.Remove(ctx, id)
	}
	remove := func(ctx context.Context, d *worker) error {
		if err := n.records.Forget(ctx, id); err != nil {
			return err
		}
		return d.copy.Remove(ctx)
	}
	if d := n.workers.of(id); d != nil {
		return d.copy.Pause(ctx, func(ctx context.Context) error { return remove(ctx, d) })
	}
	d := n.retiredWorkers.of(n, id)
	if err := remove(ctx, d); err != nil || !d.IsOwn() {
		return err
	}
	return n.dataDir.Notes.Removed(id.Stream())
}

func (r retiredNode) PauseGroups(ctx context.Context, log *logs.Log) {
	known, _ := r.node.positions.Definitions()
	groups.Pause(ctx, log, groups.ScopeOnce(known))
}
