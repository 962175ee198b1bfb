package node

import (
	"geomq/configs"
	"geomq/geo"
)

// queueNode implements queues.Node.
type queueNode struct {
	*workerSet
	*planner
}

func (q queueNode) Start(log configs.Log, all []geo.CommitLog) {
	q.addWorkers(log.Name, all)
	if all[0].Origin == q.shared.Config.Region && q.components.master != nil {
		q.components.master.QueuesAdded()
	}
}
