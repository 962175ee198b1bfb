package confirmations

import (
	"context"
	"math"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// retryTime is how long after a timeout the producer's retry has usually been processed and reported in another region.
const retryTime = time.Second

// delivery is the part of a tracker that decides which messages the region's consumer groups may receive.
type delivery struct {
	// deliverable is the last offset that they may receive in synchronous operation.
	deliverable geo.Offset
	// interruptedAt is when an outage was last seen. Until a catch-up clears it, confirmations do not advance deliverable.
	interruptedAt time.Time
	// timedOutAt is when a producer was last told to retry.
	timedOutAt time.Time
}

// deliveryLimit returns the last offset that groups may receive.
func (t *tracker) deliveryLimit(now time.Time) geo.Offset {
	if t.isAsync(now) {
		return math.MaxInt64
	}
	return t.deliverable
}

// needsCatchUp reports whether replicas have reported again after an outage.
func (t *tracker) needsCatchUp(now time.Time) bool {
	if t.interruptedAt.IsZero() {
		return false
	}
	replicated, _ := t.replicated()
	confirmed, reachable := t.confirmed(now)
	return replicated > t.deliverable || (reachable && confirmed >= t.overdue)
}

// endCatchUp releases the confirmed messages. If there has been another outage since it began, it releases only those through
// replicated, which were confirmed before.
func (t *tracker) endCatchUp(began time.Time, replicated geo.Offset) {
	if !t.interruptedAt.After(began) {
		t.interruptedAt = time.Time{}
		replicated, _ = t.replicated()
	}
	t.deliverable = max(t.deliverable, replicated)
}

// Deliverable returns the last offset of a log that this region's groups may receive. The channel is closed when that may have
// changed, and is nil if the log has no limit.
func (s *Service) Deliverable(id geo.CommitLog) (geo.Offset, <-chan struct{}) {
	if !s.isConfirmable(id) {
		return math.MaxInt64, nil
	}
	q := s.queueOf(id)
	if !q.Enabled() {
		return math.MaxInt64, nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tracker.deliveryLimit(time.Now()), q.nextChange()
}

// Groups are the consumer groups of a node.
type Groups interface {
	// CatchUp blocks, for a bounded time, until the node knows which messages of the logs were processed in other regions.
	CatchUp(ctx context.Context, logs []geo.LogName)
}

// RunCatchUps resumes the deliveries after each outage, until ctx is cancelled. Logs that recover together share a catch-up.
func (s *Service) RunCatchUps(ctx context.Context, groups Groups) {
	for {
		select {
		case <-s.recovered:
		case <-ctx.Done():
			return
		}
		sys.Sleep(ctx, recheckInterval) // the links of other queues are reconnecting too
		replicated := map[*queue]geo.Offset{}
		var names []geo.LogName
		var wait time.Duration
		for _, q := range s.allQueues() {
			q.inspect(func(t *tracker, now time.Time) {
				if t.needsCatchUp(now) {
					replicated[q], _ = t.replicated()
					names = append(names, q.id.Log)
					wait = max(wait, t.timedOutAt.Add(retryTime).Sub(now))
				}
			})
		}
		sys.Sleep(ctx, wait)
		began := time.Now()
		groups.CatchUp(ctx, names)
		if ctx.Err() != nil {
			return
		}
		for q, offset := range replicated {
			q.update(func(t *tracker, _ time.Time) { t.endCatchUp(began, offset) })
		}
	}
}

// releaseBacklog lets groups receive the messages that earlier leaders have acknowledged, even if no replica reports them.
//
// If the log was refusing publishes, its last event has the confirmed offset. After a crash that offset is unknown, so a leader that
// reaches too few regions releases all messages that it has found.
func (l *leader) releaseBacklog(state api.Confirmation) {
	if l.released || !l.verified {
		return
	}
	previous, _ := l.service.lastEvent(l.ID)
	l.queue.update(func(t *tracker, _ time.Time) {
		_, reported := t.replicated()
		refusing := state.State == api.ConfirmRefusing
		var through geo.Offset
		switch {
		case l.newlyEnabled:
			through = l.unheld
		case previous.Deliverable != nil:
			through = *previous.Deliverable
		case previous.State == api.ConfirmAsynchronous, refusing && !reported:
			through = l.unheld
		}
		t.deliverable = max(t.deliverable, min(through, l.unheld))
		l.released = refusing || state.RPOZero || l.newlyEnabled
	})
}

// deliverableIn returns the offset for the event about a state, or nil if that is unknown or the log is acknowledging new messages.
func (l *leader) deliverableIn(state api.Confirmation) (offset *geo.Offset) {
	acknowledging := state.State == api.ConfirmAsynchronous || (state.State == api.ConfirmSynchronous && state.RPOZero)
	l.queue.inspect(func(t *tracker, _ time.Time) {
		replicated, reported := t.replicated()
		if !acknowledging && l.verified && (reported || l.released) {
			offset = new(max(t.deliverable, replicated))
		}
	})
	return offset
}
