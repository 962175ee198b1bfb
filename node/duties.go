package node

import (
	"slices"
	"sync"

	"geomq/geo"
	"geomq/node/logs"
	"geomq/node/opening"
	"geomq/node/queues"
	"geomq/node/status"
)

// duties lists what the node does for each CommitLog. Queues that a log gets while the
// node runs are added; of those that the node has, buckets' logs alone are taken out.
type duties struct {
	mu    sync.Mutex // guards what follows
	list  []*duty    // is replaced, never changed
	byID  map[geo.CommitLog]*duty
	begin func(d *duty) // begins a duty; nil while none is done
}

// all are the duties so far.
func (r *duties) all() []*duty {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list
}

// logs are the handles of all.
func (r *duties) logs() (handles []*logs.Log) {
	for _, d := range r.all() {
		handles = append(handles, d.Log)
	}
	return handles
}

// shown are all, as a status shows them.
func (r *duties) shown() (all []*status.Log) {
	for _, d := range r.all() {
		all = append(all, d.shown)
	}
	return all
}

// queues are all, as queues of their logs.
func (r *duties) queues() (all []*queues.Queue) {
	for _, d := range r.all() {
		all = append(all, d.queue)
	}
	return all
}

// origins are all, as logs that this region may write.
func (r *duties) origins() (all []*opening.Origin) {
	for _, d := range r.all() {
		all = append(all, d.origin)
	}
	return all
}

// logOf is the handle of a CommitLog, nil where there is no duty for it.
func (r *duties) logOf(id geo.CommitLog) *logs.Log {
	if d := r.of(id); d != nil {
		return d.Log
	}
	return nil
}

// of is the duty for a CommitLog, nil where there is none.
func (r *duties) of(id geo.CommitLog) *duty {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byID[id]
}

// add takes in duties unless there are ones for the same CommitLogs, and begins them
// where the others are being done.
func (r *duties) add(more ...*duty) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = map[geo.CommitLog]*duty{}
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

// drop has the node work no more on a log, and returns when it doesn't.
func (r *duties) drop(id geo.CommitLog) {
	r.mu.Lock()
	d := r.byID[id]
	delete(r.byID, id)
	r.list = slices.DeleteFunc(slices.Clone(r.list), func(o *duty) bool { return o == d })
	r.mu.Unlock()
	if d != nil {
		d.end()
		d.running.Wait()
	}
}

// start begins all duties, and those that are added until stop.
func (r *duties) start(begin func(d *duty)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begin = begin
	for _, d := range r.list {
		begin(d)
	}
}

func (r *duties) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begin = nil
}
