package queues

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	*service.Shared
	Node Node
	// Decisions stores layouts at the voters if the region elects a master. If nil, the journal is used.
	Decisions Decisions
}

// Node is the part of a node that a Manager uses.
type Node interface {
	// Queues returns all running queues, including control logs.
	Queues() []*Queue
	// QueueOf returns a running queue, or nil.
	QueueOf(geo.CommitLog) *Queue
	// Start starts those of a log's queues that are not running yet.
	Start(log configs.Log, all []geo.CommitLog)
	// Problem returns why a queue is not open.
	Problem(geo.CommitLog) string
}

// Decisions durably stores a region's queue layouts.
type Decisions interface {
	// Decide blocks until the generation is durable and the Manager has adopted it. The error wraps logstore.ErrKeyExists if
	// a concurrent decision won.
	Decide(ctx context.Context, next logs.Generation) error
	// Epoch returns the lowest number for a new epoch.
	Epoch() uint64
}

// Manager maintains the queue layouts of a node's logs.
type Manager struct {
	Deps
	known known
}

// New returns a Manager. It is called before the node's logs are opened.
func New(deps Deps) *Manager {
	mgr := &Manager{Deps: deps, known: newKnown()}
	if mgr.Decisions == nil {
		mgr.Decisions = journal{mgr}
	}
	return mgr
}

// Queue is the queue state of one CommitLog.
type Queue struct {
	*logs.Log
	manager *Manager
	reached atomic.Uint64 // generation that the open queue has reached

	mu      sync.Mutex // guards guarded
	guarded bool       // origin only: open, or fenced until it opens
}

// Queue returns a new Queue for a log that the node is about to start.
func (m *Manager) Queue(log *logs.Log) *Queue { return &Queue{Log: log, manager: m} }

// Close resets the queue to its unopened state.
func (q *Queue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.guarded = false
	q.reached.Store(0)
}

// Spread returns the current layout of the queue's log.
func (q *Queue) Spread() geo.Spread { return q.manager.SpreadOf(q.Config, q.ID.Origin) }

// Generation returns the current generation number of the queue's log.
func (q *Queue) Generation() uint64 { return q.generation().Number }

func (q *Queue) generation() logs.Generation {
	g, _ := q.manager.Known(q.ID.Log, q.ID.Origin)
	return g
}

// Former reports whether the queue was removed from its log's layout.
func (q *Queue) Former() bool {
	return !q.ID.Control() && !slices.Contains(q.Spread().CommitLogs(q.ID.Log, q.ID.Origin), q.ID)
}

// Label identifies the queue within its log in metrics and status.
func (q *Queue) Label() string {
	first := geo.CommitLog{Log: q.ID.Log, Queue: 0, Origin: q.ID.Origin}
	if q.ID.Queue == geo.SoleQueue && q.manager.Node.QueueOf(first) != nil {
		return api.SoleQueue
	}
	return q.ID.Queue.Label()
}
