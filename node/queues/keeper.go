package queues

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/node/gate"
	"geomq/node/lead"
	"geomq/node/lifecycle"
	"geomq/node/logs"
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config  *configs.Config
	Now     func() *configs.Config // Config, as it has changed since the start
	Started time.Time
	Broker  *broker.Broker
	Journal *broker.Journal // of how logs are spread
	Lead    lead.Lead
	Gate    *gate.Gate // of the region
	Control ControlLog
	Node    Node
	Log     *slog.Logger
	// Features are consulted by operations.
	Features *lifecycle.Registry
	// Decisions are the region's voters, where a master is elected; nil: the journal.
	Decisions Decisions
	// Logs are all that the region has, but for control logs, and LogNamed finds one.
	Logs     func() []configs.Log
	LogNamed func(geo.LogName) (log configs.Log, known bool)
	// Go does work that the node waits for when it stops.
	Go func(work func())
}

// Node is what a Keeper asks of its node.
type Node interface {
	// Queues are all that the node works on, control logs too.
	Queues() []*Queue
	// QueueOf finds one of them, or nil.
	QueueOf(geo.CommitLog) *Queue
	// Begin has the node work on these queues of a log, some of which it may know already.
	Begin(log configs.Log, all []geo.CommitLog)
	// Problem says why a queue is not open.
	Problem(geo.CommitLog) string
}

// ControlLog is the region's.
type ControlLog interface {
	// Insist writes a record if permit allows it, knowing the one that it replaces.
	Insist(r control.Record, permit func(last control.Record, at geo.Offset) bool) (written <-chan struct{})
	// Last is what stands under a key; known is false until the control log was read.
	Last(key string) (r control.Record, known bool)
}

// Decisions is where a region keeps for good how its logs are spread.
type Decisions interface {
	// Decide returns when the generation counts, whatever becomes of this node then, and the Keeper
	// has adopted it. The error wraps broker.ErrTaken where somebody else has decided at the same
	// moment.
	Decide(ctx context.Context, next logs.Generation) error
	// Epoch is the lowest number for an epoch that begins now.
	Epoch() uint64
}

// Keeper has a node's logs spread over their queues.
type Keeper struct {
	Deps
	known known
}

// New is the Keeper of a node whose logs are not open yet.
func New(deps Deps) *Keeper {
	k := &Keeper{Deps: deps, known: newKnown()}
	if k.Decisions == nil {
		k.Decisions = journal{k}
	}
	return k
}

// elects tells whether the region's nodes have brokers of their own, and elect their master.
func (k *Keeper) elects() bool { return len(k.Config.Broker.Nodes) > 0 }

// Queue is a log as one of its region's queues.
type Queue struct {
	*logs.Log
	keeper  *Keeper
	reached atomic.Uint64 // the generation to which an open queue has come

	mu      sync.Mutex // guards what follows
	guarded bool       // at the origin: open, or behind a fence until it is
}

// Queue is a log's, which the node is about to work on.
func (k *Keeper) Queue(log *logs.Log) *Queue { return &Queue{Log: log, keeper: k} }

// Close takes the queue for one that has yet to be opened.
func (q *Queue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.guarded = false
	q.reached.Store(0)
}

// Spread is how the queue's log is spread now.
func (q *Queue) Spread() geo.Spread { return q.keeper.SpreadOf(q.Config, q.ID.Origin) }

// Generation is that of the queue's log now.
func (q *Queue) Generation() uint64 { return q.generation().Number }

func (q *Queue) generation() logs.Generation {
	g, _ := q.keeper.Known(q.ID.Log, q.ID.Origin)
	return g
}

// Former tells whether the log has no such queue any more.
func (q *Queue) Former() bool {
	return !q.ID.Control() && !slices.Contains(q.Spread().CommitLogs(q.ID.Log, q.ID.Origin), q.ID)
}

// Label tells the queue from others of its log in metrics and statuses.
func (q *Queue) Label() string {
	first := geo.CommitLog{Log: q.ID.Log, Queue: 0, Origin: q.ID.Origin}
	if q.ID.Queue == geo.SoleQueue && q.keeper.Node.QueueOf(first) != nil {
		return admin.SoleQueue
	}
	return q.ID.Queue.Label()
}
