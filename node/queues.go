package node

import (
	"geomq/configs"
	"geomq/geo"
)

// queueNode adapts a Node for package queues.
type queueNode struct {
	*workerSet
	node *Node
}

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
