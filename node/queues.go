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
	n.addWorkers(log.Name, all)
	if all[0].Origin == n.cfg.Region && n.master != nil {
		n.master.QueuesAdded()
	}
}
