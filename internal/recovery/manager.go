package recovery

import (
	"context"
	"log/slog"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/checkpoint"
	"geomq/internal/logs"
	"geomq/mirror"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	Config   *configs.Config
	Now      func() *configs.Config // the current configuration, with changes since the start
	Started  time.Time
	Broker   *broker.Broker
	DataDir  *checkpoint.DataDir
	Lead     logs.Role
	Gate     *logs.Gate
	Unloaded Unloaded
	Log      *slog.Logger

	// Origins returns all logs that the node handles.
	Origins func() []*Origin
	// Stream returns the configuration of a log's stream, and Link that of a link that pulls the log from holders.
	Stream func(*logs.Log) broker.LogConfig
	Link   func(log geo.CommitLog, holders []geo.Region) mirror.LinkConfig
	// Opened announces the epoch of a recovered log to duplicate processes of this node.
	Opened func(epoch uint64)
	// AwaitAnswer gives other regions time to report that this region was declared down.
	AwaitAnswer func(context.Context)
	// Advance moves the open queues that this node leads to their logs' current generations. Waiting reports whether
	// any has not reached it yet.
	Advance func(context.Context)
	Waiting func() bool
	// Go runs work in a goroutine that the node waits for at shutdown.
	Go func(work func())
}

// Queue is a log in its role as one of its region's queues.
type Queue interface {
	// Spread returns the log's current queue layout. Former reports whether this queue is no longer part of it.
	Spread() geo.Spread
	Former() bool
	// Guard blocks producers during recovery, and Admit unblocks them.
	Guard(context.Context) error
	Admit() error
	// Recall looks up the layout of the generation that the log's epochs name. Advance moves the stream to the newest
	// generation.
	Recall(ctx context.Context, generation uint64)
	Advance(context.Context, logs.Stored) (news bool, err error)
	// Waits returns the reason why producers may not be admitted yet, or "".
	Waits(context.Context) (why string, err error)
	// BrokerAway reports whether the only broker that stores the queue is unreachable.
	BrokerAway() bool
	// Close resets the queue to its state before recovery.
	Close()
}

// Manager recovers the origin logs of a node's region and maintains their fences and checkpoints.
type Manager struct{ Deps }

// New returns a Manager.
func New(deps Deps) *Manager { return &Manager{deps} }

// Origin returns the recovery handle for a log.
func (k *Manager) Origin(log *logs.Log, queue Queue) *Origin {
	return &Origin{Log: log, manager: k, queue: queue}
}
