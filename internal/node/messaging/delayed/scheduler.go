package delayed

import (
	"context"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// MaxPending limits the pending messages of all regions together. Tests lower it.
var MaxPending = 4_000_000

// Deps are the dependencies of a Scheduler.
type Deps struct {
	*service.Shared
	Regions       Regions
	DeadLetters   DeadLetters
	Confirmations Confirmations
	Queues        Queues
	CopyWindows   CopyWindows
	Retention     logs.Retention
}

// CopyWindows provides the time within which equal messages are copies.
type CopyWindows interface {
	// Shortest returns the shortest window among a log's regions.
	Shortest(*configs.Log) time.Duration
}

// Queues provides the queues of the logs into which messages are delivered.
type Queues interface {
	// Writable returns the current queues of a log in this region.
	Writable(geo.LogName) []*logs.Log
}

// Confirmations is the state of the logs whose acknowledgements wait for other regions or a slave.
type Confirmations interface {
	// Await blocks until an offset of a log may be reported as stored. It returns only the error of ctx.
	Await(ctx context.Context, log geo.CommitLog, offset geo.Offset) error
	// AwaitSlave is like Await, but waits only for a double write, and not for other regions.
	AwaitSlave(ctx context.Context, log geo.CommitLog, offset geo.Offset) error
}

// DeadLetters stores transactional messages that their producers neither committed nor rolled back.
type DeadLetters interface {
	// StoreExpired stores e. from locates the pending message.
	StoreExpired(ctx context.Context, log geo.LogName, producer, from string, e *entry.Entry) error
}

// Regions provides the state of regions.
type Regions interface {
	peers.Regions
	// SyncDecisions blocks until the decisions of all reachable regions are known here.
	SyncDecisions(context.Context)
}

// Scheduler stores delayed and transactional messages, and delivers them when they are due.
type Scheduler struct {
	Deps

	mu      sync.Mutex   // guards works
	workers []*logWorker // workers for the logs that this node leads
}

// New returns an idle Scheduler.
func New(deps Deps) *Scheduler { return &Scheduler{Deps: deps} }

// Work delivers the pending messages in log until ctx is cancelled. It returns at once for other kinds of log.
func (s *Scheduler) Work(ctx context.Context, log *logs.Log) {
	name, is := log.Config.Awaited()
	for is && ctx.Err() == nil {
		w := &logWorker{Log: log, scheduler: s, name: name, loaded: make(chan struct{})}
		w.machine.CopyWindow = func() time.Duration { return s.copyWindow(name) }
		s.change(func(workers []*logWorker) []*logWorker { return append(workers, w) })
		w.run(ctx)
		s.change(func(workers []*logWorker) []*logWorker {
			return slices.DeleteFunc(slices.Clone(workers), func(o *logWorker) bool { return o == w })
		})
	}
}

// copyWindow returns the window of a target log. That of its log of pending messages would be too short by default.
func (s *Scheduler) copyWindow(target geo.LogName) time.Duration {
	log, _ := s.Configured.Named(target)
	return s.CopyWindows.Shortest(&log)
}

// manualFailover reports whether no region takes over without an operator.
func (s *Scheduler) manualFailover() bool {
	cfg := s.Settings.Current()
	noMajority := len(cfg.Sites()) == 2 && cfg.Failover.OnSilence == configs.SilenceWait
	return noMajority || cfg.Failover.Takeover == configs.TakeoverManual
}

func (s *Scheduler) change(to func([]*logWorker) []*logWorker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.workers = to(slices.Clip(s.workers))
}

func (s *Scheduler) all() []*logWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.workers
}

// of returns the worker for a log of pending messages, or nil if this node does not lead it.
func (s *Scheduler) of(log geo.LogName) *logWorker {
	workers := s.all()
	if at := slices.IndexFunc(workers, func(w *logWorker) bool { return w.ID.Log == log }); at >= 0 {
		return workers[at]
	}
	return nil
}
