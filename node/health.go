package node

import (
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/logs"
)

// storageProbation is how long a restarted broker must run before its storage counts as working. On a failed disk it may start
// repeatedly, and fail at its first write each time.
const storageProbation = 3 * time.Second

// healthCheck implements failover.Health.
type healthCheck struct {
	node     *Node
	failedAt time.Time // when the storage was last seen failing; zero once it has recovered
}

// Fault implements failover.Health.
func (h *healthCheck) Fault() string {
	n := h.node
	switch {
	case n.gate.For(logs.GateDisk) != "" && n.cfg.Role != configs.RoleWitness: // the reserve is enough for a witness's votes
		return fmt.Sprintf("the storage of %s is full", n.cfg.Node)
	case h.storageFailed():
		return fmt.Sprintf("the storage of %s has failed", n.cfg.Node)
	case !n.role.Settled():
		return "no master is elected"
	case n.role.CheckLeader() != nil:
		return n.cfg.Node + " is a slave"
	case n.cfg.Broker.Clustered():
		if _, led := n.broker.KnownLeader(geo.ControlLog(n.cfg.Region)); !led {
			return "its brokers have no quorum"
		}
	}
	return ""
}

// storageFailed reports whether the broker refuses writes, or has not yet reopened the control log since it did.
func (h *healthCheck) storageFailed() bool {
	n := h.node
	if n.broker.Failing() != nil {
		h.failedAt = time.Now()
	}
	control := n.workers.Find(geo.ControlLog(n.cfg.Region))
	if time.Since(h.failedAt) > storageProbation && (!control.IsOrigin() || control.Opened()) {
		h.failedAt = time.Time{}
	}
	return !h.failedAt.IsZero()
}
