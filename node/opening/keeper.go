package opening

import (
	"context"
	"log/slog"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/mirror"
	"geomq/node/gate"
	"geomq/node/lead"
	"geomq/node/logs"
	"geomq/node/marks"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config   *configs.Config
	Now      func() *configs.Config // Config, as it has changed since the start
	Started  time.Time
	Broker   *broker.Broker
	Folder   *marks.Folder
	Lead     lead.Part
	Gate     *gate.Gate
	Unloaded Unloaded
	Log      *slog.Logger

	// Origins are of all logs that the node works on.
	Origins func() []*Origin
	// Stream is what a log's stream is to be, and Link a link that copies the log from holders.
	Stream func(*logs.Log) broker.LogConfig
	Link   func(log geo.CommitLog, holders []geo.Region) mirror.LinkConfig
	// Opened tells other processes of this node which epoch a log is in that it opens.
	Opened func(epoch uint64)
	// AwaitAnswer gives other regions the time to say that this one was taken out.
	AwaitAnswer func(context.Context)
	// Advance has open queues that this node leads come to their logs' generations, and Waiting
	// tells whether one has yet to come to its.
	Advance func(context.Context)
	Waiting func() bool
	// Go does work that the node waits for when it stops.
	Go func(work func())
}

// Queue is a log as one of its region's queues.
type Queue interface {
	// Spread is how the log is spread now, and Former tells whether it has no such queue any more.
	Spread() geo.Spread
	Former() bool
	// Guard keeps producers out while the log is opened, and Admit ends that.
	Guard(context.Context) error
	Admit() error
	// Recall learns how the log was spread in the generation that its epochs tell of, and Advance
	// has the stream come to the newest.
	Recall(ctx context.Context, generation uint64)
	Advance(context.Context, logs.Stored) (news bool, err error)
	// Waits says why producers may not be let in yet, or nothing.
	Waits(context.Context) (why string, err error)
	// BrokerAway tells whether the one broker that keeps the queue can't be reached.
	BrokerAway() bool
	// Close takes the queue for one that has yet to be opened.
	Close()
}

// Keeper opens the logs of a node's region.
type Keeper struct{ Deps }

// New is the Keeper of a node that has opened no log yet.
func New(deps Deps) *Keeper { return &Keeper{deps} }

// Origin is a log's, which the node is about to work on.
func (k *Keeper) Origin(log *logs.Log, queue Queue) *Origin {
	return &Origin{Log: log, keeper: k, queue: queue}
}
