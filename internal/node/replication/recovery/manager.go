package recovery

import (
	"context"
	"sync"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	*service.Shared
	Workers       Workers
	Regions       Regions
	Queues        Queues
	Repairer      Repairer
	Limits        Limits
	Purges        Purges
	Confirmations Confirmations

	// Link builds the configuration of a link that pulls a log from holders.
	Link func(log geo.CommitLog, holders []geo.Region) mirror.LinkConfig
}

// Workers provides the node's running logs.
type Workers interface {
	Origins() []*Origin
	// OriginConfig returns the configuration of a log's origin stream.
	OriginConfig(*logs.Log) (logdef.LogConfig, error)
}

// Repairer restores the entries that are missing in the middle of this broker's copy of a log, from the other brokers of its
// cluster and then from holders.
type Repairer interface {
	RepairMissing(ctx context.Context, log geo.CommitLog, holders []geo.Region) error
}

// Limits delays a transfer until the operator's rate limits are known.
type Limits interface {
	AwaitOverrides(context.Context, geo.CommitLog)
}

// Purges applies the deletions that other regions have made while the origin of a log was unavailable.
type Purges interface {
	CatchUpOnPurges(context.Context, *logs.Log) error
}

// Regions gives other regions time to report that this region was declared down.
type Regions interface {
	AwaitAnswer(context.Context)
}

// Queues moves the open queues that this node leads to their logs' current generations.
type Queues interface {
	Advance(context.Context) error
	// Waiting reports whether any queue has not reached its generation yet.
	Waiting() bool
}

// Queue is a log in its role as one of its region's queues.
type Queue interface {
	// Spread returns the log's current queue layout. Former reports whether this queue is no longer part of it.
	Spread() geo.Spread
	Former() bool
	// Guard blocks producers during recovery, and Admit unblocks them.
	Guard(context.Context) error
	Admit() error
	// RestoreGeneration looks up the layout of the generation that the log's epochs name. Advance moves the stream to the newest
	// generation.
	RestoreGeneration(ctx context.Context, generation uint64)
	Advance(context.Context, logs.Stored) (news bool, err error)
	// WaitReason returns the reason why producers may not be admitted yet, or "".
	WaitReason(context.Context) (why string, err error)
	// BrokerDown reports whether the only broker that stores the queue is unreachable.
	BrokerDown() bool
	// Close resets the queue to its state before recovery.
	Close()
}

// Manager recovers the origin logs of a node's region and maintains their fences and checkpoints.
type Manager struct {
	Deps
	queryLimits sync.Map // has a *queryLimit for each region
}

// New returns a Manager.
func New(deps Deps) *Manager { return &Manager{Deps: deps} }

// Origin returns the recovery handle for a log.
func (m *Manager) Origin(log *logs.Log, queue Queue) *Origin {
	return &Origin{Log: log, manager: m, queue: queue, reopen: sys.NewSignal()}
}

// Confirmations is the state of the logs with the option confirm.
type Confirmations interface {
	// Required returns how many other regions must have each acknowledged message of a log. It returns 0 if the log may
	// currently do without them.
	Required(geo.CommitLog) int
}
