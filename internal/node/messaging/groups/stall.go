package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

const (
	// stuckAfter is how long a group must be blocked before it is reported. It exceeds the
	// duration of an election or a handover.
	stuckAfter = 30 * time.Second
	// stuckRounds is how often all messages in flight must be redelivered to count as blocking.
	stuckRounds = 3
)

// stallMonitor detects that one group cannot make progress in one log.
type stallMonitor struct {
	since time.Time // when the blockage began; zero if there is none
	// done and deliveries are the consumer's counters when it last made progress.
	done, deliveries uint64
}

// cause returns why the group is blocked in the region that works on the log, or "".
func (m *stallMonitor) cause(g *group.Definition, v group.View, acked consumers.Acked) string {
	if done := geo.Ranges(v.Here.Done).Len(); done != m.done || acked.Deliveries < m.deliveries {
		m.done, m.deliveries = done, acked.Deliveries
	}
	switch open := len(acked.Open); {
	case v.Progress.Turn.Region != v.Self:
	case g.DeliveryLimit() == 0 && open >= g.MaxAckPending && acked.Deliveries-m.deliveries >= uint64(stuckRounds*open):
		return fmt.Sprintf("members keep failing on all messages in flight, from offset %d on, which blocks later ones; fix the members, or set --max-deliver with geomq group create", acked.Open[0])
	}
	return ""
}

// persistent returns cause once the group has been blocked for stuckAfter without interruption.
func (m *stallMonitor) persistent(cause string, now time.Time) string {
	if cause == "" {
		m.since = time.Time{}
		return ""
	}
	if m.since.IsZero() {
		m.since = now
	}
	if now.Sub(m.since) < stuckAfter {
		return ""
	}
	return cause
}

// countBacklog returns this region's count of the messages that the group has yet to process, and
// why the group is blocked, if it is.
func countBacklog(w *logWorker, g *group.Definition, state *consumer, c consumers.Consumer, v group.View) (b Backlog, blocked string) {
	b.Lag = c.Pending + uint64(c.Open+len(state.acked.GivenUp))
	b.Leased = c.Leased
	blocked = state.stall.cause(g, v, state.acked)
	if v.Progress.Turn.Region != v.Self {
		return b, blocked
	}
	began := v.Progress.Began(g.Start(g.PartOf(w.ID, w.Region)))
	if !began.Exact() || began.Offset > v.End { // the consumer counts messages that precede the group's start
		b.Lag = 0
	}
	if v.Here.Life != v.Progress.Life || v.Here.Turn != v.Progress.Turn.Number {
		b.Unknown = fmt.Sprintf("%s has not started on this log yet", v.Self)
	}
	state.events.incomplete = whyIncomplete(w)
	if !w.IsOrigin() {
		b.Unknown = cmp.Or(state.events.incomplete, b.Unknown)
		// Without newer messages elsewhere, as after the loss of the origin, nothing is held up.
		if floor := v.Progress.Done.Floor(); floor > v.End && w.Link.Status().Head.Last > floor {
			blocked = fmt.Sprintf("the replica ends before the group's position %d; see geomq link ls", floor)
		}
	} else if floor := v.Progress.Done.Floor(); floor > v.End {
		blocked = fmt.Sprintf("the log ends before the group's position %d; move the group with geomq group reset", floor)
	}
	if c.Unreadable > 0 {
		blocked = fmt.Sprintf("offset %d is missing or corrupt, and the group waits for its repair; see geomq status", c.Unreadable)
	}
	// A region that is cut off cannot learn that the group has failed over, but its members leave. The log reports the missing
	// confirmations itself, so the group counts as blocked only while members wait here.
	hasMembers := time.Since(state.members) < memberTimeout
	if c.Unconfirmed && !c.Paused && c.Pending > 0 && hasMembers {
		blocked = fmt.Sprintf("other regions have not confirmed its next message; see geomq link ls, or continue asynchronously with geomq log admit %s", w.ID)
	}
	if g.IsRetry() && b.Lag > 0 && len(w.share(g).Members) == 0 {
		blocked = "retried dead letters are waiting, but no member fetches from this stream"
	}
	return b, blocked
}

// whyIncomplete returns why the local copy of the log may lack messages, or "".
func whyIncomplete(w *logWorker) string {
	if w.IsOrigin() {
		return ""
	}
	link := w.Link.Status()
	lag, _, fresh := link.Lag()
	lagging := lag > 0
	if w.NoOrigin() {
		lagging = link.Head.Last > w.end
	} else if !fresh || !link.Origin {
		return fmt.Sprintf("the replica in %s is not receiving from %s", w.Region, w.ID.Origin)
	}
	if lagging {
		return fmt.Sprintf("the replica in %s is lagging", w.Region)
	}
	return ""
}

// reportProblem stores a consumer's reconciliation error, and logs it once.
func (r reconciler) reportProblem(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		r.status.setProblem(r.g.Name, "")
		r.state.refused = ""
		return
	}
	r.listed, r.held = time.Time{}, logs.Stored{}
	r.state.wake()
	r.state.retry = time.Now().Add(time.Second)
	missing := errors.Is(err, broker.ErrNoLog) // the log's own status explains that
	if missing && r.g.IsRetry() {
		return
	}
	if share := r.share(r.g); !r.g.Deleted && !missing {
		backlog := Backlog{Lag: share.Lag, Leased: share.Leased, Unknown: "its consumer is unavailable", Stuck: r.reportStuck(err.Error())}
		r.coord.Positions.Report(share.PositionKey, share.Progress, time.Since(r.state.members) < memberTimeout, backlog)
	}
	if text := err.Error(); text != r.state.refused {
		r.state.refused = text
		r.status.setProblem(r.g.Name, text)
		r.Logger.Warn("could not reconcile a consumer group, retrying", "group", r.g.Name, "error", err)
	}
}

// reportStuck returns why the group is stuck, given the reason for which it is blocked right now.
// It records an event when the group becomes stuck and when it recovers.
func (r reconciler) reportStuck(blocked string) string {
	if r.share(r.g).Turn.Region == r.Region { // otherwise, as after a drain, another region redelivers these messages
		blocked = cmp.Or(r.state.storeFailures.failure(), blocked)
	}
	stuck := r.state.stall.persistent(blocked, time.Now())
	if stuck != "" {
		stuck = fmt.Sprintf("group %s is stuck on %s in %s: %s", r.g.Name, r.ID, r.Region, stuck)
	}
	if r.g.Ephemeral() { // any reader can create one, so it must not raise an alarm
		return stuck
	}
	refused := r.state.storeFailures.text(r.g.Name, r.ID)
	was := r.status.setStuck(r.g.Name, stuck, refused)
	stuck = cmp.Or(stuck, refused)
	switch {
	case stuck != "" && !was:
		r.warn(control.GroupStuck, r.g.Name, stuck)
	case stuck == "" && was:
		r.warn(control.GroupStuck, r.g.Name, fmt.Sprintf("group %s is no longer stuck on %s in %s", r.g.Name, r.ID, r.Region))
	}
	return stuck
}
