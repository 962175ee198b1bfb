package cluster

import (
	"sync"

	"geomq/geo"
)

// leaderWatch signals the changes of each log's leader. The zero value is ready for use.
type leaderWatch struct {
	mu      sync.Mutex
	watched map[string]chan struct{} // by stream
}

// watch returns a channel that is closed at a stream's next change.
func (w *leaderWatch) watch(stream string) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.watched == nil {
		w.watched = map[string]chan struct{}{}
	}
	if w.watched[stream] == nil {
		w.watched[stream] = make(chan struct{})
	}
	return w.watched[stream]
}

// compare signals the streams that are in only one of two consecutive reports of a broker.
func (w *leaderWatch) compare(before, after map[string]geo.Offset) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for stream, changed := range w.watched {
		_, led := before[stream]
		_, leads := after[stream]
		if led != leads {
			close(changed)
			delete(w.watched, stream)
		}
	}
}
