package logs

import (
	"context"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/service/checkpoint"
)

// Leadership describes a node's leadership within its region.
type Leadership interface {
	// Writes reports whether this node is the log's writer. It may make network calls.
	Writes(ctx context.Context, log *Log) bool
	// WhileLeader runs work whenever this node is responsible for the region's singleton tasks, and cancels it when that
	// ends. It blocks until ctx is cancelled.
	WhileLeader(ctx context.Context, work func(context.Context))
	// Reserve durably reserves the epochs, and some offsets after last, for the log. It blocks until the reservation
	// would survive the loss of this node.
	Reserve(ctx context.Context, log geo.CommitLog, epochs geo.Epochs, last geo.Offset) error
	// FillFacts adds leadership information to the input of a log's recovery.
	FillFacts(*checkpoint.Facts)
	// CheckLeader returns an error if another node must execute operations on the region.
	CheckLeader() error
	// Show adds the leader and the copies to a log's status.
	Show(log *Log, status *api.Log)
}

// HandedOver is the reason for an unclean tail after a change of master. It is stored in the shutdown marker.
const HandedOver = "its master is a new one"

// StandaloneRole is the Leadership for a region with one broker.
type StandaloneRole struct{}

// Writes implements Leadership.
func (StandaloneRole) Writes(context.Context, *Log) bool { return true }

// WhileLeader implements Leadership.
func (StandaloneRole) WhileLeader(ctx context.Context, work func(context.Context)) { work(ctx) }

// Reserve implements Leadership.
func (StandaloneRole) Reserve(context.Context, geo.CommitLog, geo.Epochs, geo.Offset) error {
	return nil
}

// FillFacts implements Leadership.
func (StandaloneRole) FillFacts(*checkpoint.Facts) {}

// CheckLeader implements Leadership.
func (StandaloneRole) CheckLeader() error { return nil }

// Show implements Leadership.
func (StandaloneRole) Show(*Log, *api.Log) {}

// Siblings returns the other nodes of a region that elects its master.
func Siblings(cfg *configs.Config) (siblings []geo.Region) {
	for _, name := range cfg.Broker.Nodes {
		if name != cfg.Node {
			siblings = append(siblings, geo.Region(name))
		}
	}
	return siblings
}
