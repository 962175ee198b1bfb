package node

import (
	"context"
	"slices"
	"sync"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/internal/checkpoint"
	"geomq/internal/logs"
	"geomq/internal/queues"
	"geomq/internal/recovery"
	"geomq/internal/replication"
	"geomq/internal/status"
)

// workerSet holds the worker of each CommitLog. New queues are added at runtime. Only the logs of buckets are ever
// removed.
type workerSet struct {
	mu    sync.Mutex // guards the fields below
	list  []*worker  // copy on write
	byID  map[geo.CommitLog]*worker
	begin func(d *worker) // starts a worker; nil while the set is stopped
}

func (r *workerSet) all() []*worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list
}

// of returns the worker of a CommitLog, or nil.
func (r *workerSet) of(id geo.CommitLog) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byID[id]
}

// add adds the workers whose CommitLogs have none yet, and starts them if the set is running.
func (r *workerSet) add(more ...*worker) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = map[geo.CommitLog]*worker{}
	}
	r.list = slices.Clip(r.list)
	for _, d := range more {
		if r.byID[d.ID] != nil {
			continue
		}
		r.list, r.byID[d.ID] = append(r.list, d), d
		if r.begin != nil {
			r.begin(d)
		}
	}
}

// drop removes the worker of a log and waits for it to stop.
func (r *workerSet) drop(id geo.CommitLog) {
	r.mu.Lock()
	d := r.byID[id]
	delete(r.byID, id)
	r.list = slices.DeleteFunc(slices.Clone(r.list), func(o *worker) bool { return o == d })
	r.mu.Unlock()
	if d != nil {
		d.end()
		d.running.Wait()
	}
}

// start starts all workers, including those added later, until stop is called.
func (r *workerSet) start(begin func(d *worker)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begin = begin
	for _, d := range r.list {
		begin(d)
	}
}

func (r *workerSet) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begin = nil
}

// The remaining methods implement the features' Workers interfaces.

// collect returns one component of each worker.
func collect[T any](r *workerSet, component func(*worker) T) (all []T) {
	for _, d := range r.all() {
		all = append(all, component(d))
	}
	return all
}

func (r *workerSet) Logs() []*logs.Log {
	return collect(r, func(d *worker) *logs.Log { return d.Log })
}

func (r *workerSet) StatusLogs() []*status.Log {
	return collect(r, func(d *worker) *status.Log { return d.statusLog })
}

func (r *workerSet) Queues() []*queues.Queue {
	return collect(r, func(d *worker) *queues.Queue { return d.queue })
}

func (r *workerSet) Origins() []*recovery.Origin {
	return collect(r, func(d *worker) *recovery.Origin { return d.origin })
}

func (r *workerSet) Copies() []*replication.Copy {
	return collect(r, func(d *worker) *replication.Copy { return d.copy })
}

func (r *workerSet) LagLimiters() []*replication.LagLimiter {
	return collect(r, func(d *worker) *replication.LagLimiter { return d.unreplicated })
}

// Find returns the log of a CommitLog's worker, or nil.
func (r *workerSet) Find(id geo.CommitLog) *logs.Log {
	if d := r.of(id); d != nil {
		return d.Log
	}
	return nil
}

func (r *workerSet) LagLimiterOf(id geo.CommitLog) *replication.LagLimiter {
	return r.of(id).unreplicated
}

func (r *workerSet) Former(log *logs.Log) bool { return r.of(log.ID).queue.Former() }

func (r *workerSet) OriginConfig(log *logs.Log) broker.LogConfig { return r.of(log.ID).originConfig() }

func (r *workerSet) LinkPaused(log *logs.Log) bool {
	d := r.of(log.ID)
	if d == nil {
		return false
	}
	_, cause, _ := d.copy.Waits()
	return cause == admin.LinkPaused
}

// TailOf returns the tail state of a log that this region writes, or nil.
func (r *workerSet) TailOf(id geo.CommitLog) *checkpoint.Tail {
	if d := r.of(id); d != nil && d.IsOrigin() {
		return &d.origin.Tail
	}
	return nil
}

func (r *workerSet) QueueOf(id geo.CommitLog) *queues.Queue {
	if d := r.of(id); d != nil {
		return d.queue
	}
	return nil
}

func (r *workerSet) Problem(id geo.CommitLog) string { return r.of(id).Problem() }

func (r *workerSet) CopyOf(id geo.CommitLog) *replication.Copy {
	if d := r.of(id); d != nil {
		return d.copy
	}
	return nil
}

func (r *workerSet) Writable(log geo.LogName) (queues []*logs.Log) {
	for _, d := range r.all() {
		if d.IsOwn() && d.ID.Log == log && !d.queue.Former() {
			queues = append(queues, d.Log)
		}
	}
	return queues
}

func (r *workerSet) Lead(ctx context.Context, log *logs.Log) {
	d := r.of(log.ID)
	d.serve(ctx)
	d.origin.Close()
}

func (r *workerSet) Copy(ctx context.Context, log *logs.Log) {
	r.of(log.ID).whileLeading(ctx)
}

func (r *workerSet) Pause(ctx context.Context, log *logs.Log, change func(context.Context) error) error {
	return r.of(log.ID).copy.Pause(ctx, change)
}

func (r *workerSet) RepairStatus(log *logs.Log) string {
	return r.of(log.ID).copy.RepairStatus()
}
