package logs

import (
	"context"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/checkpoint"
)

// Role is a node's role within its region: its only node, a broker of a cluster, or a master or slave.
type Role interface {
	ClientPolicy

	// Promote makes a slave the master. It is refused in a region that elects none.
	Promote(ctx context.Context, op api.PromoteRequest, report api.Report) (api.Outcome, error)
	// Run performs the role until ctx is cancelled.
	Run(ctx context.Context)
	// Settled reports whether the region's leader is known.
	Settled() bool
	// CheckLeader returns an error if another node must execute operations on the region.
	CheckLeader() error
	// WhileLeader runs work whenever this node is responsible for the region's singleton tasks, and cancels it when that
	// ends. It blocks until ctx is cancelled.
	WhileLeader(ctx context.Context, work func(context.Context))
	// WithinRole runs work with a context that is cancelled when the node's role changes. Between two roles it does
	// nothing.
	WithinRole(ctx context.Context, work func(context.Context))

	// Alone reports whether no other node of the region has its logs.
	Alone() bool
	// SharesStreams reports whether other brokers use the same streams and consumers as this one. They may then have
	// changed them since this node last did.
	SharesStreams() bool
	// HasStandbys reports whether each node has its own streams and consumers, with which it can take over the region's logs.
	HasStandbys() bool
	// LedgerOwner returns this node's name if each node of the region has its own ledger, or "".
	LedgerOwner() string

	// Writes reports whether this node is the log's writer. It may make network calls.
	Writes(ctx context.Context, log *Log) bool
	// WhileWriter runs work for a log that this node writes, and waits for it. If other brokers can take over or change
	// the log, it cancels work once one has taken over, or once outdated returns true.
	WhileWriter(ctx context.Context, log *Log, outdated func() bool, work func(context.Context))
	// StreamLeader returns the broker that leads a log, as far as b knows. It makes no network calls.
	StreamLeader(b *broker.Broker, log geo.CommitLog) (name string, known bool)
	// Reserve durably reserves the epochs, and some offsets after last, for the log. It blocks until the reservation
	// would survive the loss of this node.
	Reserve(ctx context.Context, log geo.CommitLog, epochs geo.Epochs, last geo.Offset) error
	// FillFacts adds leadership information to the input of a log's recovery.
	FillFacts(*checkpoint.Facts)
	// Full returns why the region cannot hold that many more logs, or "".
	Full(more int) string

	// Show adds the leader and the copies to a log's status.
	Show(log *Log, status *api.Log)
	// Problems returns conflicts with the region's other nodes.
	Problems() []string
	// Copies returns the problems of this node's copies of the region's own logs.
	Copies() []api.Problem
}

// ClientPolicy decides which node serves clients.
type ClientPolicy interface {
	// Permit returns an error if this node must not accept producers.
	Permit() error
	// Unready returns an error if clients should use another node.
	Unready() error
	// Changed returns a channel that is closed when those answers may have changed, or nil if they never do.
	Changed() <-chan struct{}
	// Lease returns the remaining time of this node's master lease. elected is false in a region without elections.
	Lease() (left time.Duration, elected bool)
	// Annotate marks the brokers to which a gateway may route clients.
	Annotate(entries []gateway.Entry) []gateway.Entry
}

// Siblings returns the other nodes of a region that elects its master.
func Siblings(cfg *configs.Config) (siblings []geo.Region) {
	for _, name := range cfg.Broker.Nodes {
		if name != cfg.Node {
			siblings = append(siblings, geo.Region(name))
		}
	}
	return siblings
}
