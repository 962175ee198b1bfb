package node

import (
	"context"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/node/logs"
)

// retiredWorkers holds idle workers for operations on retired logs. They are not in the node's workerSet.
type formerDuties struct {
	mu   sync.Mutex // guards byID
	byID map[geo.CommitLog]*duty
}

func (f *formerDuties) of(n *Node, id geo.CommitLog) *duty {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byID == nil {
		f.byID = map[geo.CommitLog]*duty{}
	}
	if f.byID[id] == nil {
		f.byID[id] = n.bareDuty(id, configs.Log{Name: id.Log})
		f.byID[id].Change(func(s *logs.State) { s.Open, s.Fenced = true, "it is retired" })
	}
	return f.byID[id]
}

// retiredNode adapts a Node for package retired.
type retiredNode struct{ node *Node }

func (r retiredNode) Retired(id geo.CommitLog) *logs.Log { return r.node.former.of(r.node, id).Log }

func (r retiredNode) Worked(id geo.CommitLog) *logs.Log {
	if d := r.node.duties.of(id); d != nil {
		return d.Log
	}
	return nil
}

func (r retiredNode) Written(log geo.LogName) (queues []*logs.Log) {
	for _, d := range r.node.duties.all() {
		if d.IsOwn() && d.ID.Log == log && !d.queue.Former() {
			queues = append(queues, d.Log)
		}
	}
	return queues
}

func (r retiredNode) DropView(ctx context.Context, log geo.LogName) { r.node.views.Drop(ctx, log) }

func (r retiredNode) Remove(ctx context.Context, id geo.CommitLog) error {
	n := r.node
	if id.Origin == logs.ViewRegion {
		return n.views.Remove(ctx, id)
	}
	remove := func(ctx context.Context, d *duty) error {
		if err := n.records.Forget(ctx, id); err != nil {
			return err
		}
		return d.copy.Remove(ctx)
	}
	if d := n.duties.of(id); d != nil {
		return d.copy.Pause(ctx, func(ctx context.Context) error { return remove(ctx, d) })
	}
	d := n.former.of(n, id)
	if err := remove(ctx, d); err != nil || !d.IsOwn() {
		return err
	}
	return n.folder.Notes.Removed(id.Stream())
}
