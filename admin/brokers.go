package admin

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
)

// Copy is what one broker of a region holds of a log, in the words of RocketMQ's
// haStatus.
type Copy struct {
	// Node is the broker's.
	Node string `json:"node"`
	// Master tells whether it accepts the log's writes.
	Master bool `json:"master"`
	// InSync tells whether it has what the master has, or had a moment ago.
	InSync bool `json:"inSync"`
	// Diff is how many writes a slave is behind, SlaveAckOffset therefore the offset
	// up to which it has confirmed at least; of the master, the log's end.
	Diff           uint64     `json:"diff"`
	SlaveAckOffset geo.Offset `json:"slaveAckOffset"`
	// TransferredByteInSecond is what came to a slave in a second, lately. With mode async
	// that is what its link carried, compressed. With mode sync JetStream does not count by
	// log: it is what the entries take in the store that the slave confirmed.
	TransferredByteInSecond uint64 `json:"transferredByteInSecond"`
	// Offline says that the master's broker does not reach it.
	Offline bool `json:"offline,omitempty"`
	// SilentSeconds is for how long a node that is offline has said nothing.
	SilentSeconds float64 `json:"silentSeconds,omitempty"`
}

// Drain is a broker that gives up its work, or has.
type Drain struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Since  time.Time  `json:"since"`
}

// DrainOrder has a broker hand over what it leads, and sends its clients elsewhere by
// way of the gateways, so that it may be stopped. It stays so until it is started
// again or Undo is ordered.
type DrainOrder struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	Undo   bool       `json:"undo,omitempty"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (DrainOrder) Verb() string { return "broker drain" }

// Dry implements Order.
func (o DrainOrder) Dry() bool { return o.DryRun }

// In implements Order: the broker's region.
func (o DrainOrder) In() (geo.Region, error) {
	if o.Node == "" {
		return "", fmt.Errorf("%w: name the broker to drain; geomq broker ls lists them", ErrBadRequest)
	}
	return o.Region, checkRegion(o.Region)
}

// Drainer is what an Operator also is whose broker can be drained. Its error is
// ErrElsewhere where the order names another node.
type Drainer interface {
	Drain(ctx context.Context, order DrainOrder, report Report) (Outcome, error)
}
