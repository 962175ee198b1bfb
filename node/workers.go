package node

import (
	"slices"
	"sync"

	"geomq/geo"
	"geomq/internal/logs"
	"geomq/internal/queues"
	"geomq/internal/recovery"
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

func (r *workerSet) logs() (handles []*logs.Log) {
	for _, d := range r.all() {
		handles = append(handles, d.Log)
	}
	return handles
}

func (r *workerSet) statusLogs() (all []*status.Log) {
	for _, d := range r.all() {
		all = append(all, d.statusLog)
	}
	return all
}

func (r *workerSet) queues() (all []*queues.Queue) {
	for _, d := range r.all() {
		all = append(all, d.queue)
	}
	return all
}

func (r *workerSet) origins() (all []*recovery.Origin) {
	for _, d := range r.all() {
		all = append(all, d.origin)
	}
	return all
}

// logOf returns the log of a CommitLog's worker, or nil.
func (r *workerSet) logOf(id geo.CommitLog) *logs.Log {
	if d := r.of(id); d != nil {
		return d.Log
	}
	return nil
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
