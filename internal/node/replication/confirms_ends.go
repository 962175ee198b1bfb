package replication

import (
	"context"
	"slices"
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

// waiter is a client's pending request.
type waiter struct {
	answer  confirm.Answer // Regions has every other region of the log
	wanted  int            // number of regions
	timeout *time.Timer
	reply   func(confirm.Answer)
}

// endWatch tracks the last offsets of other regions' copies of a log. Its waiters share one query to each region.
type endWatch struct {
	log       geo.CommitLog
	confirmer *confirmer

	mu        sync.Mutex // guards the fields below, and the waiters
	replicas  map[geo.Region]*replicaEnd
	waiting   map[*waiter]bool
	finished  []*waiter // not yet answered
	answering int       // goroutines that take from finished
}

// replicaEnd is a region's last reply.
type replicaEnd struct {
	mirror.HolderState
	at      time.Time
	polling bool
}

// add finishes a request once enough regions have its message, or after timeout.
func (e *endWatch) add(w *waiter, timeout time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.evaluate(w, time.Now()) {
		e.finish(w)
		return
	}
	e.waiting[w] = true
	w.timeout = time.AfterFunc(timeout, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.waiting[w] {
			e.evaluate(w, time.Now())
			e.finish(w)
		}
	})
	for _, h := range w.answer.Regions {
		if r := e.replicas[h.Region]; !r.polling && !holds(h) {
			r.polling = true
			e.confirmer.group.Go(func() { e.poll(h.Region) })
		}
	}
}

func holds(h confirm.Holding) bool { return h.State == confirm.Held || h.State == confirm.Flushed }

// evaluate updates the answer, and reports whether it is a confirmation. A region that has confirmed the message during
// the request continues to count. The caller holds mu.
func (e *endWatch) evaluate(w *waiter, now time.Time) bool {
	count, offset := 0, w.answer.Offset
	for i := range w.answer.Regions {
		h := &w.answer.Regions[i]
		r := e.replicas[h.Region]
		if r == nil {
			r = new(replicaEnd)
			e.replicas[h.Region] = r
		}
		switch h.End = r.Extent.Last; {
		case holds(*h):
		case now.Sub(r.at) >= replyTTL:
			h.State = confirm.Silent
		case offset > r.Extent.Last || r.Extent.Epochs.At(offset) == 0: // an offset between two epochs has no entry
			h.State = confirm.Behind
		case r.Flushed:
			h.State = confirm.Flushed
		default:
			h.State = confirm.Held
		}
		if holds(*h) {
			count++
		}
	}
	w.answer.Confirmed = count >= w.wanted
	return w.answer.Confirmed
}

// finish queues a request for its answer. The caller holds mu.
func (e *endWatch) finish(w *waiter) {
	delete(e.waiting, w)
	if w.timeout != nil {
		w.timeout.Stop()
	}
	e.finished = append(e.finished, w)
	if len(e.finished) > e.answering*answerBatch {
		e.answering++
		e.confirmer.group.Go(func() {
			for batch := e.takeFinished(); len(batch) > 0; batch = e.takeFinished() {
				e.confirmer.answerAll(e.log, batch)
			}
		})
	}
}

// takeFinished returns the next requests to answer. If there are none, the calling goroutine must exit.
func (e *endWatch) takeFinished() (batch []*waiter) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := min(len(e.finished), answerBatch)
	batch = e.finished[:n]
	e.finished = e.finished[n:]
	if n == 0 {
		e.answering--
		e.finished = nil
	}
	return batch
}

// poll queries a region repeatedly while requests wait for it.
func (e *endWatch) poll(region geo.Region) {
	c := e.confirmer
	for next := e.advance(region, nil); next > 0; {
		began := time.Now()
		ctx, cancel := context.WithTimeout(c.closing, confirmQueryTimeout)
		state, err := mirror.QueryBeyond(ctx, c.Querier, region, e.log, c.Region, next-1)
		cancel()
		reply, asked := &state, next
		if err != nil || !state.Exists {
			reply = nil
		}
		if next = e.advance(region, reply); next == asked && time.Since(began) < pollInterval {
			sys.Sleep(c.closing, pollInterval)
		}
	}
}

// advance applies a region's reply, if there is one. It returns the lowest offset that is still awaited from the region,
// or 0 if polling must stop.
func (e *endWatch) advance(region geo.Region, reply *mirror.HolderState) (next geo.Offset) {
	e.mu.Lock()
	defer e.mu.Unlock()
	r := e.replicas[region]
	now := time.Now()
	closing := e.confirmer.closing.Err() != nil
	if reply != nil {
		r.HolderState, r.at = *reply, now
	}
	awaited := func(h confirm.Holding) bool { return h.Region == region && !holds(h) }
	for w := range e.waiting {
		if e.evaluate(w, now) || closing {
			e.finish(w)
			continue
		}
		// An offset between two epochs is never confirmed, and must not delay the others.
		if offset := max(w.answer.Offset, r.validEnd(now)+1); (next == 0 || offset < next) && slices.ContainsFunc(w.answer.Regions, awaited) {
			next = offset
		}
	}
	r.polling = next > 0
	return next
}

// validEnd returns the last offset of the reply, or 0 if it has expired.
func (r *replicaEnd) validEnd(now time.Time) geo.Offset {
	if now.Sub(r.at) >= replyTTL {
		return 0
	}
	return r.Extent.Last
}
