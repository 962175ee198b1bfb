// Package lead tells a node's jobs whether this node is the one in its region that should run them.
//
// A log has one writer at a time, which depends on the region's topology. A single broker writes all logs (Alone). In a
// cluster, the leader of a log's stream writes it (Cluster). Among standalone brokers, the elected master writes all
// logs. Jobs use a Lead and are independent of the topology.
//
// A Lead is safe for concurrent use. Its answers may be briefly stale: two nodes can both act as the writer for a
// second, and the log's fence and expected offset then let only one succeed.
package lead

import (
	"context"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/opening"
	"geomq/internal/logs"
)

// Lead describes a node's leadership within its region.
type Lead interface {
	// Writes reports whether this node is the log's writer. It may make network calls.
	Writes(ctx context.Context, log *logs.Log) bool
	// While runs work whenever this node is responsible for the region's singleton tasks, and cancels it when that
	// ends. It blocks until ctx is cancelled.
	While(ctx context.Context, work func(context.Context))
	// Cover durably reserves the epochs, and some offsets after last, for the log. It blocks until the reservation
	// would survive the loss of this node.
	Cover(ctx context.Context, log geo.CommitLog, epochs geo.Epochs, last geo.Offset) error
	// Facts adds leadership information to the input of a log's recovery.
	Facts(*opening.Facts)
	// Elsewhere returns an error if another node must execute operations on the region.
	Elsewhere() error
	// Show adds the leader and the copies to a log's status.
	Show(log *logs.Log, status *admin.Log)
}

// HandedOver is the reason for an unclean tail after a change of master. It is stored in the shutdown marker.
const HandedOver = "its master is a new one"

// Alone is the Lead for a region with one broker.
type Alone struct{}

// Writes implements Lead.
func (Alone) Writes(context.Context, *logs.Log) bool { return true }

// While implements Lead.
func (Alone) While(ctx context.Context, work func(context.Context)) { work(ctx) }

// Cover implements Lead.
func (Alone) Cover(context.Context, geo.CommitLog, geo.Epochs, geo.Offset) error { return nil }

// Facts implements Lead.
func (Alone) Facts(*opening.Facts) {}

// Elsewhere implements Lead.
func (Alone) Elsewhere() error { return nil }

// Show implements Lead.
func (Alone) Show(*logs.Log, *admin.Log) {}

// Siblings returns the other nodes of a region that elects its master.
func Siblings(cfg *configs.Config) (siblings []geo.Region) {
	for _, name := range cfg.Broker.Nodes {
		if name != cfg.Node {
			siblings = append(siblings, geo.Region(name))
		}
	}
	return siblings
}
