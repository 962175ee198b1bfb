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

func (q queueNode) Start(log configs.Log, all []geo.CommitLog) {
	n := q.node
	for _, id := range all {
		if n.workers.of(id) == nil {
			w := n.newWorker(id, log)
			w.origin.AddedAtRuntime.Store(true)
			n.workers.add(w)
		}
	}
	if all[0].Origin == n.cfg.Region && n.master != nil {
		n.master.QueuesAdded()
	}
}
