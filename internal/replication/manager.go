package replication

import (
	"context"
	"log/slog"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/internal/diskspace"
	"geomq/internal/logs"
	"geomq/mirror"
	"geomq/mirror/scrub"
	"geomq/mirror/verify"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	Config  *configs.Config
	Now     func() *configs.Config // the current configuration, with changes since the start
	Started time.Time
	Broker  *broker.Broker
	Disk    *diskspace.Monitor
	Pace    *scrub.RateLimiter // nil disables scrubbing
	Dialer  Dialer
	Node    Node
	Tuning  *Tuning
	Log     *slog.Logger

	// Members returns the known nodes of all regions.
	Members func() []gossip.Node
	// LastRecord returns the record with a key in the region's control log. known is false until the log has been read.
	LastRecord func(key string) (r control.Record, known bool)
	// Record writes to the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Digests computes the digests of a local log.
	Digests func(ctx context.Context, q admin.DigestQuery, yield func(verify.Stretch) error) error
	// SkipTrimmed advances a slave's copy to the first offset of its master's log, if retention has removed the entries
	// that it needs next.
	SkipTrimmed func(context.Context, *logs.Log) error
}

// Dialer opens links to other regions and queries them.
type Dialer interface {
	mirror.Dialer
	mirror.Querier
}

// Node is the part of a node that a Manager uses.
type Node interface {
	// Copies returns the copies of all logs that the node handles.
	Copies() []*Copy
	// CopyOf returns the copy of a log, or nil.
	CopyOf(geo.CommitLog) *Copy
	// Replica returns the copy that an operator names. It fails if that is not a replica, or another node handles it.
	Replica(stream string) (*Copy, error)
	// Holder returns an admin client for a node in another region, or for this node's master.
	Holder(ctx context.Context, region geo.Region) (*admin.Client, error)
}

// Manager replicates, scrubs and repairs a node's copies of logs.
type Manager struct {
	Deps
	plain plain
}

// New returns a Manager.
func New(deps Deps) *Manager { return &Manager{Deps: deps} }

// Copy returns the handle for the local copy of a log.
func (k *Manager) Copy(log *logs.Log) *Copy { return &Copy{Log: log, manager: k} }

// Tuner returns the operator's settings for the copy's link.
func (c *Copy) Tuner() Tuner { return c.manager.Tuning.Tuner(c.Log) }

// Operations implements admin.ReplicaOperator.
type Operations struct{ *Manager }

// PauseLinks implements admin.ReplicaOperator.
func (o Operations) PauseLinks(ctx context.Context, op admin.PauseLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.Tuning.PauseLinks(ctx, op, report)
}

// SetLinks implements admin.ReplicaOperator.
func (o Operations) SetLinks(ctx context.Context, op admin.SetLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.Tuning.SetLinks(ctx, op, report)
}
