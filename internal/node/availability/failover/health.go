package failover

import (
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// storageProbation is how long a restarted broker must run before its storage counts as working. On a failed disk it may start
// repeatedly, and fail at its first write each time.
const storageProbation = 3 * time.Second

// healthCheck checks whether the region can work.
type healthCheck struct {
	*service.Shared
	failedAt time.Time // when the storage was last seen failing; zero once it has recovered
}

// fault returns why this node cannot confirm that its region is able to work, or "". It is called from one goroutine.
func (h *healthCheck) fault() string {
	switch {
	case h.Gate.For(logs.GateDisk) != "" && h.Config.Role != configs.RoleWitness: // the reserve is enough for a witness's votes
		return fmt.Sprintf("the storage of %s is full", h.Config.Node)
	case h.storageFailed():
		return fmt.Sprintf("the storage of %s has failed", h.Config.Node)
	case !h.Role.Settled():
		return "no master is elected"
	case h.Role.CheckLeader() != nil:
		return h.Config.Node + " is a slave"
	}
	if _, led := h.Role.StreamLeader(h.Broker, geo.ControlLog(h.Config.Region)); !led {
		return "its brokers have no quorum"
	}
	return ""
}

// storageFailed reports whether the broker refuses writes, or has not yet reopened the control log since it did.
func (h *healthCheck) storageFailed() bool {
	if h.Broker.Engine().Failing() != nil {
		h.failedAt = time.Now()
	}
	control := h.Workers.Find(geo.ControlLog(h.Config.Region))
	if time.Since(h.failedAt) > storageProbation && (!control.IsOrigin() || control.Opened()) {
		h.failedAt = time.Time{}
	}
	return !h.failedAt.IsZero()
}

// openTimeout is how long a log may stay closed before that is a fault. An ordinary recovery takes less.
const openTimeout = 30 * time.Second

// closedLogs tracks how long a node has been unready. The zero value is ready for use.
type closedLogs struct {
	since time.Time // zero while the node is ready
}

// fault names a closed log once the node has been unready for openTimeout, and otherwise returns "".
func (c *closedLogs) fault(ready bool, all []*logs.Log) string {
	if ready {
		c.since = time.Time{}
		return ""
	}
	if c.since.IsZero() {
		c.since = time.Now()
	}
	if time.Since(c.since) < openTimeout {
		return ""
	}
	for _, log := range all {
		if isClosedOrigin(log) {
			return fmt.Sprintf("%s has not opened within %s", log.ID, openTimeout)
		}
	}
	return ""
}

func isClosedOrigin(log *logs.Log) bool { return log.IsOrigin() && !log.Opened() }
