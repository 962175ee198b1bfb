package api

import (
	"fmt"
	"time"

	"geomq/geo"
)

// Copy is one broker's copy of a log. Its fields follow RocketMQ's haStatus.
type Copy struct {
	Node string `json:"node"`
	// Master reports whether the broker accepts the log's writes.
	Master bool `json:"master"`
	// Alone is set for a master with mode sync and one slave, while double write is not in force.
	Alone bool `json:"alone,omitempty"`
	// InSync reports whether the copy is caught up with the master, or was very recently.
	InSync bool `json:"inSync"`
	// OutOfSyncSeconds is how long a copy on a reachable broker of a cluster has not been in sync.
	OutOfSyncSeconds float64 `json:"outOfSyncSeconds,omitempty"`
	// Diff is a slave's lag in writes. SlaveAckOffset is a lower bound on the offset it has acknowledged; for the
	// master it is the last offset.
	Diff           uint64     `json:"diff"`
	SlaveAckOffset geo.Offset `json:"slaveAckOffset"`
	// TransferredByteInSecond is a slave's recent replication rate. With an elected master it is the compressed traffic of its
	// link. In a cluster it is the stored size of the acknowledged entries.
	TransferredByteInSecond uint64 `json:"transferredByteInSecond"`
	// Offline means that the master's broker cannot reach it.
	Offline bool `json:"offline,omitempty"`
	// SilentSeconds is the time since an offline node was last seen.
	SilentSeconds float64 `json:"silentSeconds,omitempty"`
}

// Drain is a broker that is draining or drained.
type Drain struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Since  time.Time  `json:"since"`
}

// DrainRequest makes a broker transfer its leaderships and move its clients through the gateways, so that it can be
// stopped. It stays drained until it restarts or the operation is sent with Undo.
type DrainRequest struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Undo   bool       `json:"undo,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DrainRequest) Verb() string { return "broker drain" }

// Dry implements Operation.
func (r DrainRequest) Dry() bool { return r.DryRun }

// In implements Operation. It returns the broker's region.
func (r DrainRequest) In() (geo.Region, error) { return checkBroker(r.Region, r.Node) }

func checkBroker(region geo.Region, node string) (geo.Region, error) {
	if node == "" {
		return "", fmt.Errorf("%w: specify the broker; geomq broker ls lists them", ErrBadRequest)
	}
	return region, checkRegion(region)
}

// EvacuateRequest drains a running broker, and moves its copies to the other brokers of its cluster.
type EvacuateRequest struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (EvacuateRequest) Verb() string { return "broker evacuate" }

// Dry implements Operation.
func (r EvacuateRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r EvacuateRequest) In() (geo.Region, error) { return checkBroker(r.Region, r.Node) }

// RemoveBrokerRequest removes a stopped broker from all quorums of its cluster.
type RemoveBrokerRequest struct {
	Region geo.Region `json:"region"`
	// Node is the broker's name, or the ID by which the status reports it.
	Node   string `json:"node"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (RemoveBrokerRequest) Verb() string { return "broker remove" }

// Dry implements Operation.
func (r RemoveBrokerRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r RemoveBrokerRequest) In() (geo.Region, error) { return checkBroker(r.Region, r.Node) }

// Election is the state of the master election in a region with a master and slaves.
type Election struct {
	// Term is the last term in which the node voted.
	Term uint64 `json:"term"`
	// Text explains why there is no master, if there is none.
	Text string `json:"text,omitempty"`
}
