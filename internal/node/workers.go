package node

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/queues"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/recovery"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// workerSet holds the worker of each CommitLog. Workers are added and dropped as regions, logs, queues and buckets change.
type workerSet struct {
	mu      sync.Mutex // guards the fields below
	list    []*worker  // copy on write
	byID    map[geo.CommitLog]*worker
	running *sys.Supervisor[*worker] // nil while the set is stopped
	starts  *slowStart
}

func (s *workerSet) all() []*worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

// of returns the worker of a CommitLog, or nil.
func (s *workerSet) of(id geo.CommitLog) *worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id]
}

// add adds the workers whose CommitLogs have none yet, and starts them if the set is running.
func (s *workerSet) add(more ...*worker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[geo.CommitLog]*worker{}
	}
	s.list = slices.Clip(s.list)
	for _, w := range more {
		if s.byID[w.ID] != nil {
			continue
		}
		s.list, s.byID[w.ID] = append(s.list, w), w
		if s.running != nil {
			s.launch(w)
		}
	}
}

// launch requires s.mu.
func (s *workerSet) launch(w *worker) {
	w.awaitStart = func(context.Context) {}
	if !w.ID.Control() { // the other logs depend on it
		w.awaitStart = s.starts.next()
	}
	s.running.Start(w)
}

// drop removes the worker of a log and waits for it to stop.
func (s *workerSet) drop(id geo.CommitLog) {
	s.mu.Lock()
	w := s.byID[id]
	running := s.running
	delete(s.byID, id)
	s.list = slices.DeleteFunc(slices.Clone(s.list), func(o *worker) bool { return o == w })
	s.mu.Unlock()
	if running != nil {
		running.Stop(w)
	}
}

// start runs all workers, including those added later, until ctx is cancelled.
func (s *workerSet) start(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starts = &slowStart{isQueued: sys.HasRunnableGoroutine}
	s.running = sys.NewSupervisor(ctx, func(ctx context.Context, w *worker) {
		w.awaitStart(ctx)
		w.run(ctx)
	})
	for _, w := range s.list {
		s.launch(w)
	}
}

// stop waits for the workers. The context of start must have been cancelled.
func (s *workerSet) stop() {
	s.mu.Lock()
	running := s.running
	s.running = nil
	s.mu.Unlock()
	running.Wait()
}

// The remaining methods implement the features' Workers interfaces. A caller may have a log whose worker was dropped
// since, so each of them handles a missing worker.

// droppedReason explains why a log has no worker.
const droppedReason = "its regions have changed, or its bucket was deleted or moved"

func errDropped(id geo.CommitLog) error {
	return fmt.Errorf("%w: %s no longer runs on this node: %s", api.ErrNotFound, id, droppedReason)
}

// collect returns one component of each worker.
func collect[T any](r *workerSet, component func(*worker) T) []T {
	workers := r.all()
	all := make([]T, 0, len(workers))
	for _, w := range workers {
		all = append(all, component(w))
	}
	return all
}

func (s *workerSet) Logs() []*logs.Log {
	return collect(s, func(w *worker) *logs.Log { return w.Log })
}

func (s *workerSet) StatusLogs() []*status.Log {
	return collect(s, func(w *worker) *status.Log { return w.statusLog })
}

func (s *workerSet) Queues() []*queues.Queue {
	return collect(s, func(w *worker) *queues.Queue { return w.queue })
}

func (s *workerSet) Origins() []*recovery.Origin {
	return collect(s, func(w *worker) *recovery.Origin { return w.origin })
}

func (s *workerSet) Copies() []*replication.Copy {
	return collect(s, func(w *worker) *replication.Copy { return w.copy })
}

func (s *workerSet) LagLimiters() []*replication.LagLimiter {
	return collect(s, func(w *worker) *replication.LagLimiter { return w.lagLimiter })
}

// Find returns the log of a CommitLog's worker, or nil.
func (s *workerSet) Find(id geo.CommitLog) *logs.Log {
	if w := s.of(id); w != nil {
		return w.Log
	}
	return nil
}

func (s *workerSet) LagLimiterOf(id geo.CommitLog) *replication.LagLimiter {
	if w := s.of(id); w != nil {
		return w.lagLimiter
	}
	return nil
}

func (s *workerSet) Former(log *logs.Log) bool {
	w := s.of(log.ID)
	return w == nil || w.queue.Former()
}

func (s *workerSet) OriginConfig(log *logs.Log) (logdef.LogConfig, error) {
	if w := s.of(log.ID); w != nil {
		return w.originConfig(), nil
	}
	return logdef.LogConfig{}, errDropped(log.ID)
}

func (s *workerSet) LinkPaused(log *logs.Log) bool {
	w := s.of(log.ID)
	if w == nil {
		return false
	}
	_, cause, _ := w.copy.WaitReason()
	return cause == api.LinkPaused
}

// TailOf returns the tail state of a log that this region writes, or nil.
func (s *workerSet) TailOf(id geo.CommitLog) *checkpoint.Tail {
	if w := s.of(id); w != nil && w.IsOrigin() {
		return &w.origin.Tail
	}
	return nil
}

func (s *workerSet) QueueOf(id geo.CommitLog) *queues.Queue {
	if w := s.of(id); w != nil {
		return w.queue
	}
	return nil
}

func (s *workerSet) Problem(id geo.CommitLog) string {
	if w := s.of(id); w != nil {
		return w.Problem()
	}
	return droppedReason
}

func (s *workerSet) CopyOf(id geo.CommitLog) *replication.Copy {
	if w := s.of(id); w != nil {
		return w.copy
	}
	return nil
}

func (s *workerSet) Writable(log geo.LogName) (queues []*logs.Log) {
	for _, w := range s.all() {
		if w.IsOwn() && w.ID.Log == log && !w.queue.Former() {
			queues = append(queues, w.Log)
		}
	}
	return queues
}

func (s *workerSet) Lead(ctx context.Context, log *logs.Log) {
	if w := s.of(log.ID); w != nil {
		w.serve(ctx)
		w.origin.Close()
	}
}

func (s *workerSet) Copy(ctx context.Context, log *logs.Log) {
	if w := s.of(log.ID); w != nil {
		w.prepareCopy(ctx)
		w.whileLeading(ctx)
	}
}

func (s *workerSet) Pause(ctx context.Context, log *logs.Log, change func(context.Context) error) error {
	if w := s.of(log.ID); w != nil {
		return w.copy.Pause(ctx, change)
	}
	return errDropped(log.ID)
}
