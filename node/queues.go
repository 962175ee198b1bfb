package node

import (
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/queues"
)

// queueNode adapts a Node for package queues.
type queueNode struct{ node *Node }

func (q queueNode) Queues() []*queues.Queue { return q.node.workers.queues() }

func (q queueNode) QueueOf(id geo.CommitLog) *queues.Queue {
	if d := q.node.workers.of(id); d != nil {
		return d.queue
	}
	return nil
}

func (q queueNode) Problem(id geo.CommitLog) string { return q.node.workers.of(id).problem() }

func (q queueNode) Begin(log configs.Log, all []geo.CommitLog) {
	n := q.node
	for _, id := range all {
		if n.workers.of(id) == nil {
			d := n.newWorker(id, log)
			d.origin.Late.Store(true)
			n.workers.add(d)
		}
	}
	if all[0].Origin == n.cfg.Region && n.master != nil {
		n.master.Grown()
	}
}
