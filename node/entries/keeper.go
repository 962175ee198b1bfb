package entries

import (
	"context"
	"log/slog"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/node/lead"
	"geomq/node/lifecycle"
	"geomq/node/logs"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Store  *logs.Store
	Lead   lead.Lead
	Node   Node
	Log    *slog.Logger
	// Features are consulted by operations.
	Features *lifecycle.Registry
	// MaxEntry is the largest entry that producers may write.
	MaxEntry int64
}

// Node is what a Keeper asks of its node.
type Node interface {
	Logs
	// BeginDeletion keeps others from deleting entries of a log until end is called. It refuses while
	// a region may know of deletions that this one forgot.
	BeginDeletion(context.Context, *logs.Log) (end func(), err error)
	// Removed says that entries of a log are gone.
	Removed(context.Context, *logs.Log)
	// Holder is the admin API of a region, and Peer that of another node of this one.
	Holder(context.Context, geo.Region) (*admin.Client, error)
	Peer(node string) (*admin.Client, error)
}

// Logs are those that a node has.
type Logs interface {
	// Logs are all on which the node works, and Configured those that it is to have.
	Logs() []*logs.Log
	Configured() []configs.Log
	// Retired is a log that the region is not to have any more, nil for others.
	Retired(geo.CommitLog) *logs.Log
	// Problem says why a log is not open, or nothing.
	Problem(*logs.Log) string
	// QueueFor is the region's own log for entries of a subject.
	QueueFor(log geo.LogName, subject string) geo.CommitLog
}

// Keeper carries out orders about entries of logs.
type Keeper struct{ Deps }

// New is the Keeper of a node.
func New(deps Deps) *Keeper { return &Keeper{deps} }

// Ledger carries out orders about what the ledger keeps: entries that were acknowledged once, and
// are in no log any more.
type Ledger struct{ *Keeper }
