package confirmations

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// assessInterval is how often a log's leader checks whether its state has changed.
const assessInterval = 100 * time.Millisecond

// leader begins and ends the asynchronous operation of one CommitLog, and reports its state.
type leader struct {
	*logs.Log
	service *Service
	queue   *queue
	started time.Time

	// unheld is the last offset whose acknowledgement may not have waited for a confirmation. It is valid if verified
	// is set.
	unheld   geo.Offset
	verified bool
	// exposed has the offsets of the latest asynchronous period, until they are replicated.
	exposed geo.Range
	// The log becomes synchronous again if the replicas reach catchUpGoal soon after catchUpBegan.
	catchUpGoal  geo.Offset
	catchUpBegan time.Time

	newlyEnabled bool        // the earlier messages were acknowledged without the option
	released     bool        // releaseBacklog has finished
	recorded     *stateEvent // nil until this leader has written an event
}

// Lead maintains the state of a log that this node writes, until ctx is cancelled.
func (s *Service) Lead(ctx context.Context, log *logs.Log) {
	if !s.isConfirmable(log.ID) {
		return
	}
	q := s.queueOf(log.ID)
	q.slave.expectReplicas()
	for wasDisabled := false; ctx.Err() == nil; {
		reconfigured := log.Reconfigured()
		if log.Current().Confirm.Enabled() {
			l := &leader{Log: log, service: s, queue: q, started: time.Now(), newlyEnabled: wasDisabled}
			l.run(ctx)
			continue
		}
		wasDisabled = true
		s.recordDisabled(ctx, log, reconfigured)
		select {
		case <-reconfigured:
		case <-ctx.Done():
		}
	}
}

// run returns when ctx is cancelled or the option is disabled.
func (l *leader) run(ctx context.Context) {
	l.queue.expectReplicas() // links could not connect while the log was being recovered
	defer l.queue.update(func(t *tracker, _ time.Time) {
		t.async = false
		l.queue.state = nil
	})
	for l.Current().Confirm.Enabled() {
		if l.queue.Enabled() {
			l.step(ctx)
		}
		if !sys.Tick(ctx, assessInterval) {
			return
		}
	}
}

func (l *leader) step(ctx context.Context) {
	var async, allowed bool
	var cause obstacle
	l.queue.inspect(func(t *tracker, now time.Time) {
		async = t.async
		allowed = t.allowsAsync(now)
		cause = t.outage(now)
	})
	switch {
	case async && (!allowed || l.hasCaughtUp()):
		l.queue.update(func(t *tracker, _ time.Time) { t.async = false })
		l.verified = false
		async = false
	case !async && allowed && cause != noObstacle:
		async = l.beginAsync(ctx)
	}
	if async || !l.verified {
		l.readEnd(ctx, async)
	}
	state := l.assess(async)
	l.releaseBacklog(state)
	l.queue.setState(state)
	if l.isNews(state) {
		l.record(state)
	}
}

// readEnd notes that all messages so far may have been acknowledged without a confirmation.
func (l *leader) readEnd(ctx context.Context, async bool) {
	extent, err := l.Stored().Extent(ctx)
	if err != nil {
		return // the log's status explains that, and the next step retries
	}
	l.unheld = extent.Last
	l.verified = !async
	if l.exposed.First > 0 {
		l.exposed.Last = extent.Last
	}
	l.queue.update(func(t *tracker, _ time.Time) {
		if l.exposed.First > 0 || t.deliverable > extent.Last { // the latter if the log has been replaced
			t.deliverable = extent.Last
		}
	})
}

// beginAsync releases all acknowledgements once that is recorded, and reports whether it has.
func (l *leader) beginAsync(ctx context.Context) bool {
	l.readEnd(ctx, true)
	state := l.assess(true)
	select {
	case <-l.record(state):
	case <-ctx.Done():
		return false
	}
	l.queue.update(func(t *tracker, _ time.Time) { t.async = true })
	if l.exposed.First == 0 {
		l.exposed.First = state.Confirmed + 1
	}
	l.catchUpBegan = time.Time{}
	return true
}

// hasCaughtUp reports whether the replicas are close enough that held acknowledgements would not time out again. A log
// that is being written is never replicated completely.
func (l *leader) hasCaughtUp() (caughtUp bool) {
	l.queue.inspect(func(t *tracker, now time.Time) {
		confirmed, reachable := t.confirmed(now)
		recent := now.Sub(l.catchUpBegan) <= max(t.Timeout/2, 2*assessInterval)
		caughtUp = reachable && recent && confirmed >= l.catchUpGoal
		if !recent {
			l.catchUpGoal = max(l.unheld, t.overdue)
			l.catchUpBegan = now
		}
	})
	return caughtUp
}

// assess returns the log's state, without the fields that Show adds.
func (l *leader) assess(async bool) (state api.Confirmation) {
	previous, _ := l.service.lastEvent(l.ID)
	l.queue.inspect(func(t *tracker, now time.Time) {
		state = api.Confirmation{Regions: t.Regions, Fallback: string(t.Fallback), State: api.ConfirmSynchronous}
		if now.Before(t.admittedUntil) {
			state.AdmittedUntil = t.admittedUntil
		}
		replicated, known := t.replicated()
		acknowledged := max(l.unheld, t.acknowledged)
		state.RPOZero = l.verified && !async && replicated >= acknowledged
		// If too few replicas have reported since the start, the last event has their best known position. The offsets
		// after it are only at risk if they may have been acknowledged asynchronously.
		state.Confirmed = replicated
		if !known {
			state.Confirmed = previous.Confirmed
		}
		atRisk := known || async || previous.Unconfirmed.First > 0
		if atRisk && state.Confirmed < acknowledged {
			state.Unconfirmed = geo.Range{First: state.Confirmed + 1, Last: acknowledged}
		}

		cause := t.outage(now)
		switch {
		case async && cause == noObstacle:
			state.State = api.ConfirmAsynchronous
			state.Why = "its replicas are still catching up"
		case async:
			state.State = api.ConfirmAsynchronous
			state.Why = t.explain(cause, now)
		case cause != noObstacle && !t.allowsAsync(now):
			state.State = api.ConfirmRefusing
			state.Why = t.explain(cause, now)
		case !known && !state.RPOZero:
			state.Why = "too few regions have reported their positions"
		case replicated < acknowledged:
			state.Why = fmt.Sprintf("offsets %s are not yet known to be in %s", state.Unconfirmed, otherRegions(t.Regions))
		case !l.verified:
			state.Why = "its last offset is not known yet"
		}
	})
	return state
}

// isNews reports whether a state needs an event.
func (l *leader) isNews(state api.Confirmation) bool {
	var connecting, isLagging bool
	l.queue.inspect(func(t *tracker, now time.Time) {
		connecting = now.Sub(l.started) < t.silence
		isLagging = t.outage(now) == lagging
	})
	switch {
	case state.State == api.ConfirmSynchronous && !state.RPOZero && connecting:
		return false // a new leader usually learns within a round trip that the replicas are complete
	case state.State == api.ConfirmRefusing && isLagging && l.recorded != nil && l.recorded.State != api.ConfirmAsynchronous:
		return false // a link that is too slow causes this every few seconds; the status and the metrics show it
	case l.recorded != nil:
		return !l.recorded.describes(state)
	}
	last, known := l.service.lastEvent(l.ID)
	return !known || !last.describes(state)
}

// record writes the event for a state. The channel is closed when it is in the control log.
func (l *leader) record(state api.Confirmation) (written <-chan struct{}) {
	var text string
	switch {
	case state.State == api.ConfirmAsynchronous:
		state.Unconfirmed.First = state.Confirmed + 1
		state.Unconfirmed.Last = max(state.Unconfirmed.Last, state.Unconfirmed.First)
		text = fmt.Sprintf("%s acknowledges messages without a confirmation, from offset %d on, because %s; they would be lost with %s",
			l.ID, state.Unconfirmed.First, state.Why, l.Region)
	case state.State == api.ConfirmRefusing:
		text = fmt.Sprintf("%s refuses publishes, because %s; to continue asynchronously, run geomq log admit %[1]s", l.ID, state.Why)
	case !state.RPOZero:
		text = fmt.Sprintf("%s waits for confirmations, but %s", l.ID, state.Why)
	default:
		text = fmt.Sprintf("%s has RPO 0: every acknowledged message is in %s", l.ID, otherRegions(state.Regions))
	}
	hadExposure := l.exposed.First > 0 && l.exposed.Last >= l.exposed.First
	if hadExposure && state.State != api.ConfirmAsynchronous {
		text += fmt.Sprintf("; the asynchronous period covered offsets %s", l.exposed)
	}
	if state.RPOZero {
		l.exposed = geo.Range{}
		l.Logger.Info(text)
	} else {
		l.Logger.Warn(text)
	}
	event := eventOf(state)
	event.Deliverable = l.deliverableIn(state)
	l.recorded = &event
	return l.service.record(l.Log, event, text)
}
