package groups

import (
	"context"
	"maps"
	"slices"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
)

// A consumer that has nothing in flight and no timeout running becomes idle. Rounds skip it until one of these events:
//
//   - Its definition or its shared state changes.
//   - A member joins, leaves or cancels a delivery.
//   - The logState changes, for example because a message was stored.
//
// JetStream does not announce that a pull request has arrived or expired, so the worker still lists the consumers every few
// seconds. That sweep reconciles the idle ones too, and logs a warning if it finds work that an event should have started.

// idleAfter is how long after its last event a consumer must have been listed to become idle. It covers the delay of the
// consumer's state file, and the timeouts that follow a pause.
const idleAfter = finishTimeout

// idleState tracks the events of one consumer.
type idleState struct {
	eventAt time.Time
	version uint64 // of the shared state, as of the last round

	idle bool
	// While the consumer is idle, info is its state in the listing of that time.
	info   broker.Consumer
	listed time.Time
}

// wake records an event.
func (c *consumer) wake() {
	c.leaveIdle()
	c.events.eventAt = time.Now()
}

func (c *consumer) leaveIdle() {
	if c.events.idle && c.events.info.Waiting > 0 {
		c.members = time.Now() // as in each of the skipped rounds
	}
	c.events.idle = false
	c.watchdog.endSuspension()
}

// logState has the inputs of a reconciliation that all groups of a log share, so that a round reads them only once.
type logState struct {
	known                      bool
	states                     states.Table
	holders, consumers, silent []geo.Region
	linkPaused                 bool

	shares     uint64 // see Positions.changeCount
	offsets    geo.Range
	incomplete string // why the local copy may lack messages
}

func readLogState(ctx context.Context, w *logWorker) logState {
	if w.held.CommitLog == nil {
		return logState{}
	}
	extent, err := w.held.Extent(ctx) // a reconciliation reports the error
	table, _ := w.coord.Regions.States()
	return logState{
		known: err == nil, states: table, holders: w.Regions(), consumers: w.ConsumerRegions(), silent: w.coord.Regions.Silent(),
		linkPaused: w.coord.Workers.LinkPaused(w.Log), shares: w.coord.Positions.changeCount(),
		offsets: geo.Range{First: extent.First, Last: extent.Last}, incomplete: whyIncomplete(w),
	}
}

// logChanges are the differences between two logStates.
type logChanges struct {
	regions  bool // an input of the assignments
	messages bool
	shares   bool // the shared state of some group
}

func (s *logState) since(before *logState) logChanges {
	if !s.known || !before.known {
		return logChanges{regions: true, messages: true, shares: true}
	}
	sameHolders := slices.Equal(s.holders, before.holders) && slices.Equal(s.consumers, before.consumers)
	sameHealth := maps.Equal(s.states, before.states) && slices.Equal(s.silent, before.silent)
	return logChanges{
		regions:  !sameHolders || !sameHealth || s.linkPaused != before.linkPaused,
		messages: s.offsets != before.offsets || s.incomplete != before.incomplete,
		shares:   s.shares != before.shares,
	}
}

// affect reports whether the changes to the log are an event for a consumer.
func (c logChanges) affect(state *consumer) bool {
	running := state.pausedSince.IsZero()
	return c.regions || (c.messages && running)
}

// version returns a number that changes with the shared state on which the consumer depends.
func (r reconciler) version() uint64 {
	if r.g.Ordered {
		return r.coord.Positions.groupVersion(r.g.Name)
	}
	return r.coord.Positions.version(PositionKey{Group: r.g.Name, Part: r.g.PartOf(r.ID, r.Region)})
}

// staysIdle records the consumer's events since the previous round, and reports whether this round can skip it.
func (r reconciler) staysIdle(changes logChanges) bool {
	events := &r.state.events
	version := events.version
	if changes.shares {
		version = r.version()
	}
	if version != events.version || r.state.revision != r.g.Revision || changes.affect(r.state) {
		events.version = version
		r.state.wake()
	}
	return events.idle && events.listed.Equal(r.listed) && !r.listingDue() && !r.state.watchdog.resumed()
}

// maybeIdle makes the consumer idle if only an event can give it more work. c and v are the inputs of its latest step.
func (r reconciler) maybeIdle(c broker.Consumer, v *group.View) {
	state := r.state
	if r.listed.Sub(state.events.eventAt) < idleAfter || !state.atRest(c, v) || state.awaitsTimeout(c, r.began) {
		return
	}
	state.events.idle = true
	state.events.info = c
	state.events.listed = r.listed
	state.watchdog.suspend(r.rounds.overdue)
}

// atRest reports whether the consumer is paused for another region, or has finished all its messages.
func (c *consumer) atRest(info broker.Consumer, v *group.View) bool {
	switch {
	case c.step != group.Rest || c.moved || !c.informed || c.order.active:
		return false
	case len(c.acked.Undone()) > 0 || info.Open > 0:
		return false
	case v.Progress.Turn.Region != v.Self:
		return info.Paused
	}
	return !info.Paused && info.Pending == 0 && info.Deliveries == c.acked.Deliveries
}

// awaitsTimeout reports whether the consumer's next step or report can change just because time passes.
func (c *consumer) awaitsTimeout(info broker.Consumer, reconciled time.Time) bool {
	membersMayExpire := info.Waiting == 0 && c.reportedMembers
	newlyAssigned := reconciled.Sub(c.since) < memberTimeout
	return membersMayExpire || newlyAssigned || !c.stall.since.IsZero() || !c.expiry.suspectedAt.IsZero()
}

// checkSweep logs a warning if an idle consumer has work although there was no event. Tests fail for that line.
func (r reconciler) checkSweep(ctx context.Context, c broker.Consumer, v *group.View) {
	step := group.Next(*v)
	was := r.state.events.info
	if step == group.Rest && c.Deliveries <= was.Deliveries {
		return // the position may still have passed other topics, which JetStream does at the next pull request
	}
	// An event may have happened since the round began, and only the listing shows that another node has changed the consumer.
	now := readLogState(ctx, r.logWorker)
	switch {
	case !v.Here.Exists || c.Paused != was.Paused || c.Marks != was.Marks || c.Delivered < was.Delivered:
	case r.version() != r.state.events.version || now.since(&r.log).affect(r.state):
	default:
		r.Logger.Warn("an idle consumer group was updated late", "group", r.g.Name, "step", step, "missed_event", true)
	}
}
