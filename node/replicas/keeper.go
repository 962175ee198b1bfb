package replicas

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
	"geomq/mirror"
	"geomq/mirror/scrub"
	"geomq/mirror/verify"
	"geomq/node/logs"
	"geomq/node/replicas/tuning"
	"geomq/node/space"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config  *configs.Config
	Now     func() *configs.Config // Config, as it has changed since the start
	Started time.Time
	Broker  *broker.Broker
	Disk    *space.Space
	Pace    *scrub.Pace // nil: no blocks are read again
	Dialer  Dialer
	Node    Node
	Tuning  *tuning.Keeper
	Log     *slog.Logger

	// Members are the nodes that are known, of all regions.
	Members func() []gossip.Node
	// Told is what stands under a key of the region's control log; known is false until that was
	// read.
	Told func(key string) (r control.Record, known bool)
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Digests are those of a log that is held here.
	Digests func(ctx context.Context, q admin.DigestQuery, yield func(verify.Stretch) error) error
	// PassOver has a slave's copy go on where its master's log begins, where retention has removed
	// what it needs next.
	PassOver func(context.Context, *logs.Log) error
}

// Dialer opens links to other regions, and asks them.
type Dialer interface {
	mirror.Dialer
	mirror.Asker
}

// Node is what a Keeper asks of its node.
type Node interface {
	// Copies are of all logs that the node works on.
	Copies() []*Copy
	// CopyOf finds one of them, or nil.
	CopyOf(geo.CommitLog) *Copy
	// Replica finds the one that a person names, and refuses where it is no replica, or another
	// node works on it.
	Replica(stream string) (*Copy, error)
	// Holder is the admin API of a node in another region, or of this one's master.
	Holder(ctx context.Context, region geo.Region) (*admin.Client, error)
}

// Keeper looks after the copies of logs that a node has.
type Keeper struct {
	Deps
	plain plain
}

// New is the Keeper of a node that works on no log yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps} }

// Copy is a log's, which the node is about to work on.
func (k *Keeper) Copy(log *logs.Log) *Copy { return &Copy{Log: log, keeper: k} }

// Tuner knows what is ordered about the copy's link.
func (c *Copy) Tuner() tuning.Tuner { return c.keeper.Tuning.Tuner(c.Log) }

// Orders are what persons order about replicas. It implements admin.ReplicaOperator.
type Orders struct{ *Keeper }

// PauseLinks implements admin.ReplicaOperator.
func (o Orders) PauseLinks(ctx context.Context, order admin.PauseLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.Tuning.PauseLinks(ctx, order, report)
}

// SetLinks implements admin.ReplicaOperator.
func (o Orders) SetLinks(ctx context.Context, order admin.SetLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.Tuning.SetLinks(ctx, order, report)
}
