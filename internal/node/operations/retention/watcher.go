package retention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// requestLifetime is how long the last call of Permit counts. Every caller repeats it sooner while entries are due.
	requestLifetime = 15 * time.Second
	// maxHolds limits the holds that are reported for one part. Those that are furthest behind come first.
	maxHolds = 5
)

// watcher decides how far one part may be trimmed.
type watcher struct {
	*logs.Log
	service   *Service
	sources   []Source
	requested sys.Signal

	// These belong to the goroutine of Watch.
	searches searches
	delay    delay
	refusing bool

	mu      sync.Mutex // guards the fields below
	due     geo.Offset
	askedAt time.Time
	// floor is never above an offset that was due, so an old value permits nothing that a new group could have expected to stay.
	floor geo.Offset
	holds []api.RetentionHold
}

// Watch answers Permit for a log until ctx is cancelled. The log is this region's origin, or a replica.
func (s *Service) Watch(ctx context.Context, log *logs.Log, sources ...Source) {
	w := &watcher{Log: log, service: s, sources: append(sources, s), requested: sys.NewSignal()}
	s.parts.Store(log.ID, w)
	defer s.parts.CompareAndDelete(log.ID, w)
	defer log.Gate.Open(logs.GateRetention)
	select {
	case <-s.informed:
	case <-ctx.Done():
	}
	task := log.Task("find the messages that retention must keep")
	for ctx.Err() == nil {
		isBehind, err := w.check(ctx, time.Now())
		task.Report(ctx, err)
		sys.Sleep(ctx, log.Store.Stretched(checkInterval))
		if isBehind || err != nil {
			continue
		}
		select {
		case <-w.requested:
		case <-ctx.Done():
		}
	}
}

func (w *watcher) permit(due geo.Offset) geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.due = due
	w.askedAt = time.Now()
	if due > w.floor {
		w.requested.Notify()
	}
	return w.floor
}

// currentDue returns the offset before which entries are due, or 0 if none are.
func (w *watcher) currentDue(now time.Time) geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.askedAt) > requestLifetime {
		return 0
	}
	return w.due
}

func (w *watcher) currentHolds() []api.RetentionHold {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.holds
}

// check updates the floor, the holds and the gate. It reports whether something needs an entry that is due.
func (w *watcher) check(ctx context.Context, now time.Time) (isBehind bool, err error) {
	due := w.currentDue(now)
	var store part.Store
	var holds []api.RetentionHold
	if due > 0 {
		if store, err = w.service.Broker.Store().Open(w.ID); err != nil {
			return false, err
		}
		holds, err = w.find(ctx, store, geo.Range{First: store.Extent().First, Last: due - 1})
	}
	floor := due
	switch {
	case err != nil:
		floor = 0
	case len(holds) > 0:
		floor = holds[0].Offset
	}
	w.mu.Lock()
	w.floor = floor
	w.mu.Unlock()
	if err != nil {
		return false, err
	}

	isBehind = len(holds) > 0
	since := w.delay.update(now, floor, due)
	if since.IsZero() || w.ID.Log.Internal() { // such a log grows only with the one that it describes
		holds = nil
	}
	holds = holds[:min(len(holds), maxHolds)]
	if err := w.measure(store, holds, due, since); err != nil {
		return false, err
	}
	w.Gate.Close(logs.GateRetention, w.refusal(holds))
	for i := range holds {
		holds[i].Refusing = w.refusing
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.holds = holds
	return isBehind, nil
}

// find returns a hold for each need of an entry in due, in the order of their first such entries.
func (w *watcher) find(ctx context.Context, store part.Store, due geo.Range) (holds []api.RetentionHold, err error) {
	if due.Len() == 0 {
		return nil, nil
	}
	defer w.searches.forgetUnused()
	for _, source := range w.sources {
		needs, err := source.Needs(ctx, w.Log, due)
		if err != nil {
			return nil, err
		}
		for _, need := range needs {
			first, err := w.searches.firstNeeded(ctx, store, need, due)
			if err != nil {
				return nil, err
			}
			if first == 0 {
				continue
			}
			holds = append(holds, api.RetentionHold{
				Region: w.Region, Log: w.ID.Stream(), By: need.By, Name: need.Name, In: need.In, Offset: first, Release: need.Release,
			})
		}
	}
	slices.SortStableFunc(holds, func(a, b api.RetentionHold) int { return cmp.Compare(a.Offset, b.Offset) })
	return holds, nil
}

// measure sets the age and the size of holds.
func (w *watcher) measure(store part.Store, holds []api.RetentionHold, due geo.Offset, since time.Time) error {
	for i := range holds {
		hold := &holds[i]
		kept, _, err := store.Count(allTopics, hold.Offset-1)
		if err != nil {
			return err
		}
		notDue, _, err := store.Count(allTopics, due-1)
		if err != nil {
			return err
		}
		hold.Since = since
		hold.Entries = kept - min(kept, notDue)
		share := float64(hold.Entries) / float64(max(store.Extent().Entries, 1))
		hold.Bytes = uint64(share * float64(w.service.Broker.Store().DiskBytes(w.ID)))
	}
	return nil
}

// refusal returns why the log must refuse its producers, or "".
func (w *watcher) refusal(holds []api.RetentionHold) string {
	wasRefusing := w.refusing
	w.refusing = false
	if len(holds) == 0 || !w.IsOrigin() {
		return ""
	}
	node, room := w.service.smallestRoom(w.Regions())
	if wasRefusing {
		room /= 2 // the free space fluctuates
	}
	first := &holds[0]
	if first.Bytes*uint64(max(w.Current().Queues, 1)) < room {
		return ""
	}
	w.refusing = true
	return fmt.Sprintf("its overdue messages would fill the disk of %s, and retention waits for %s; %s", node, first.Holder(), first.Release)
}
