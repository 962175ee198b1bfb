package logadmin

import (
	"context"
	"log/slog"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/lifecycle"
	"geomq/internal/logs"
)

// Deps are the dependencies of a Service.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Store  *logs.Store
	Lead   logs.Leadership
	Node   Node
	Log    *slog.Logger
	// Features are consulted by operations.
	Features *lifecycle.Registry
	// MaxEntry is the largest entry that producers may write.
	MaxEntry int64
}

// Node is the part of a node that a Service uses.
type Node interface {
	Logs
	// BeginDeletion excludes other deletions from a log until end is called. It fails while another region may know of
	// deletions that this one has lost.
	BeginDeletion(context.Context, *logs.Log) (end func(), err error)
	// Removed notifies the node that entries were removed from a log.
	Removed(context.Context, *logs.Log)
	// Holder returns an admin client for a region, and Peer for another node of this region.
	Holder(context.Context, geo.Region) (*admin.Client, error)
	Peer(node string) (*admin.Client, error)
}

// Logs provides the logs of a node.
type Logs interface {
	// Logs returns the running logs, and Configured the configured ones.
	Logs() []*logs.Log
	Configured() []configs.Log
	// Retired returns a log that was removed from the region's configuration, or nil.
	Retired(geo.CommitLog) *logs.Log
	// Problem returns why a log is not open, or "".
	Problem(*logs.Log) string
	// QueueFor returns the region's origin queue for a subject.
	QueueFor(log geo.LogName, subject string) geo.CommitLog
}

// Service executes operations on log entries.
type Service struct{ Deps }

// New returns a Service.
func New(deps Deps) *Service { return &Service{deps} }

// Ledger executes operations on the ledger, which stores acknowledged entries that are no longer in any log.
type Ledger struct{ *Service }
