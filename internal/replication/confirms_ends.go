package replication

import (
	"context"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// confirmQueryTimeout limits one query to a region.
	confirmQueryTimeout = 5 * time.Second
	// replyTTL is how long a region's reply stays valid, since the region may lose its disk.
	replyTTL = time.Second
	// pollInterval separates two queries to a region that has nothing new.
	pollInterval = 100 * time.Millisecond
)

// endWatch tracks the last offset of one region's copy of a log. While there are waiters, they share one query in
// flight.
type endWatch struct {
	replicaID
	confirmer *confirmer

	mu      sync.Mutex // guards the fields below
	known   mirror.HolderState
	at      time.Time          // of known
	changed chan struct{}      // closed by the next reply
	wanted  map[geo.Offset]int // number of waiters per offset
	polling bool
}

// await returns true once the copy has offset, or false if ctx is cancelled first.
func (w *endWatch) await(ctx context.Context, offset geo.Offset) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted[offset]++
	defer w.removeWaiter(offset)
	for !w.has(offset) {
		if !w.polling {
			w.polling = true
			w.confirmer.group.Go(w.poll)
		}
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		w.mu.Lock()
		if ctx.Err() != nil {
			return w.has(offset)
		}
	}
	return true
}

// removeWaiter unregisters a waiter for offset. The caller holds mu.
func (w *endWatch) removeWaiter(offset geo.Offset) {
	if w.wanted[offset]--; w.wanted[offset] == 0 {
		delete(w.wanted, offset)
	}
}

// poll queries the region repeatedly while there are waiters.
func (w *endWatch) poll() {
	c := w.confirmer
	for next, wanted := w.next(); wanted; next, wanted = w.next() {
		began := time.Now()
		ctx, cancel := context.WithTimeout(c.closing, confirmQueryTimeout)
		state, err := mirror.QueryBeyond(ctx, c.Querier, w.region, w.log, c.Region, next-1)
		cancel()
		if err == nil && state.Exists {
			w.update(state)
		}
		if (err != nil || state.Extent.Last < next) && time.Since(began) < pollInterval {
			sys.Sleep(c.closing, pollInterval)
		}
	}
}

// next returns the lowest awaited offset.
func (w *endWatch) next() (next geo.Offset, wanted bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for offset := range w.wanted {
		if next == 0 || offset < next {
			next = offset
		}
	}
	w.polling = next > 0 && w.confirmer.closing.Err() == nil
	return next, w.polling
}

// has reports whether the region recently confirmed the entry at offset. An offset between two epochs has no entry. The
// caller holds mu.
func (w *endWatch) has(offset geo.Offset) bool {
	return time.Since(w.at) < replyTTL && offset <= w.known.Extent.Last && w.known.Extent.Epochs.At(offset) > 0
}

func (w *endWatch) update(state mirror.HolderState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known, w.at = state, time.Now()
	close(w.changed)
	w.changed = make(chan struct{})
}

// holding returns the region's state for an entry. confirmed indicates that the region confirmed it during this
// request.
func (w *endWatch) holding(offset geo.Offset, confirmed bool) confirm.Holding {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := confirm.Holding{Region: w.region, State: confirm.Behind, End: w.known.Extent.Last}
	switch confirmed = confirmed || w.has(offset); {
	case confirmed && w.known.Flushed:
		h.State = confirm.Flushed
	case confirmed:
		h.State = confirm.Held
	case time.Since(w.at) >= replyTTL:
		h.State = confirm.Silent
	}
	return h
}
