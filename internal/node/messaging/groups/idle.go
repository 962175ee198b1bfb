package groups

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
)

// A consumer that has nothing in flight and no timeout running becomes idle. Rounds skip it until one of these events:
//
//   - Its definition or its shared state changes.
//   - A member joins, leaves or cancels a delivery.
//   - The logState changes. A new message is an event only for the cursors whose filters it matches.
//
// Nothing announces that a pull request has arrived or expired, so the worker still lists the consumers every few seconds. It
// then also sweeps some idle ones: it reconciles them, and logs a warning if it finds work that an event should have started.

// sweptCursors is the number of idle cursors that are swept after each listing.
const sweptCursors = 32

// idleState tracks the events of one consumer.
type idleState struct {
	version        uint64 // of the shared state, as of the last round
	mayHaveChanged bool   // version must be read again; the consumer is in logWorker.changing

	idle bool
	// incomplete is logState.incomplete as of the last report.
	incomplete string
	// While the consumer is idle, info is its state in the listing of that time.
	info   consumers.Consumer
	listed time.Time
	team   *group.Team // as of the last reconciliation; nil for the scope everywhere
}

// wake makes the rounds reconcile the consumer again.
func (c *consumer) wake() {
	if c.events.idle && c.events.info.Waiting > 0 {
		c.members = time.Now() // as in each of the skipped rounds
	}
	c.events.idle = false
}

// logState has the inputs of a reconciliation that all groups of a log share, so that a round reads them only once.
type logState struct {
	known                      bool
	states                     states.Table
	holders, consumers, silent []geo.Region
	linkPaused                 bool

	offsets    geo.Range
	epochs     geo.Epochs
	written    <-chan struct{} // closed once the log has grown beyond offsets; may be nil
	incomplete string          // why the local copy may lack messages
}

func readLogState(ctx context.Context, w *logWorker) logState {
	if w.held.CommitLog == nil {
		return logState{}
	}
	written := w.held.Written()
	extent, err := w.held.Extent(ctx) // a reconciliation reports the error
	table, _ := w.coord.Regions.States()
	return logState{
		known: err == nil, states: table, holders: w.Regions(), consumers: w.ConsumerRegions(), silent: w.coord.Regions.Silent(),
		linkPaused: w.coord.Workers.LinkPaused(w.Log),
		offsets:    geo.Range{First: extent.First, Last: extent.Last}, epochs: extent.Epochs, written: written, incomplete: whyIncomplete(w),
	}
}

// logChanges are the differences between two logStates.
type logChanges struct {
	regions  bool // an input of the assignments other than health
	health   bool // the state of a region, or whether it answers
	messages bool
}

func (s *logState) since(before *logState) logChanges {
	if !s.known || !before.known {
		return logChanges{regions: true, messages: true}
	}
	sameHolders := slices.Equal(s.holders, before.holders) && slices.Equal(s.consumers, before.consumers)
	sameHealth := maps.Equal(s.states, before.states) && slices.Equal(s.silent, before.silent)
	return logChanges{
		regions:  !sameHolders || s.linkPaused != before.linkPaused,
		health:   !sameHealth,
		messages: s.offsets != before.offsets,
	}
}

// concern reports whether the changes to the log may be an event for a consumer.
func (c logChanges) concern(state *consumer) bool {
	running := state.pausedSince.IsZero()
	return c.regions || c.health || (running && c.messages)
}

// isAffected is like concern, but checks whether an idle cursor has new messages, or must change its region.
func (r reconciler) isAffected(c logChanges) bool {
	if c.health && !r.keepsAssignment() {
		return true
	}
	c.health = false
	if !c.concern(r.state) {
		return false
	}
	asks := r.state.events.idle && !c.regions && r.held.CommitLog != nil
	return !asks || r.held.AckedStamp(r.g.Name) != r.state.stamp
}

// keepsAssignment reports whether an idle cursor has nothing to do in the regions' current states.
//
// An overloaded region is often silent for a moment. If all groups were then reconciled in all regions, that would add to the load.
func (r reconciler) keepsAssignment() bool {
	events := &r.state.events
	otherInputs := r.g.Ordered || r.log.linkPaused || r.state.hasLeft() // these also depend on the states
	if !events.idle || events.team == nil || otherInputs {
		return false
	}
	team := *events.team
	team.States = r.log.states
	team.Silent = r.log.silent
	worker, gone := team.Worker()
	if team.Holder == team.Self {
		return worker == team.Self
	}
	return !gone && slices.Contains(r.log.holders, team.Holder)
}

// incompleteDelay is how long a change of logState.incomplete must last before it is reported for many groups.
const incompleteDelay = 3 * time.Second

// hasOutdatedReport reports whether an idle consumer must now report that its replica has begun or ceased to lag.
//
// On an overloaded node that changes every second. If each change were sent to all regions for a thousand groups, it would
// sustain the overload. Many groups therefore report only a lasting change, and few of them in each round.
func (r reconciler) hasOutdatedReport() bool {
	events := &r.state.events
	if !events.idle || events.info.Paused || events.incomplete == r.log.incomplete || r.reportBudget == 0 {
		return false
	}
	r.reportBudget--
	return true
}

// resetReportBudget is called at the start of a full round.
func resetReportBudget(w *logWorker, before *logState) {
	if w.log.incomplete != before.incomplete {
		w.incompleteSince = time.Now()
	}
	w.reportBudget = 0
	if len(w.on) <= sweptCursors || time.Since(w.incompleteSince) > incompleteDelay {
		w.reportBudget = sweptCursors
	}
}

// noteSharedChanges marks the consumers whose shared state may have changed since the previous round.
func noteSharedChanges(w *logWorker) {
	stream := w.ID.Stream()
	selected := func(k PositionKey) bool { return w.hasOrdered || strings.HasPrefix(string(k.Part), stream) }
	names, version, complete := w.coord.Positions.changedSince(w.sharesVersion, selected)
	w.sharesVersion = version
	if !complete {
		names = slices.Collect(maps.Keys(w.known))
	}
	for _, name := range names {
		if state := w.known[name]; state != nil {
			w.noteChange(state)
		}
	}
}

// version returns a number that changes with the shared state on which the consumer depends.
func (r reconciler) version() uint64 {
	if r.g.Ordered {
		return r.coord.Positions.groupVersion(r.g.Name)
	}
	return r.coord.Positions.version(PositionKey{Group: r.g.Name, Part: r.g.PartOf(r.ID, r.Region)})
}

// noteEvents wakes the consumer if it has had an event since the previous round.
func (r reconciler) noteEvents(changes logChanges) {
	events := &r.state.events
	version := events.version
	if events.mayHaveChanged {
		events.mayHaveChanged = false
		version = r.version()
	}
	if version != events.version || r.state.revision != r.g.Revision || r.isAffected(changes) || r.hasOutdatedReport() {
		events.version = version
		r.state.wake()
	}
}

// staysIdle reports whether a full round can skip an idle consumer. index is its place among the groups of the log.
func (r reconciler) staysIdle(ctx context.Context, index int) bool {
	events := &r.state.events
	if events.listed.Equal(r.listed) {
		return true
	}
	swept := (index+r.listings)%((len(r.on)+sweptCursors-1)/sweptCursors) == 0
	if swept || r.held.CommitLog == nil {
		return false
	}
	now, err := r.held.Consumer(ctx, r.g.Name)
	if err != nil || forReconciling(now) != forReconciling(events.info) {
		return false
	}
	events.listed = r.listed
	return true
}

// forReconciling removes the details of a consumer's state that do not affect its next step or its report.
func forReconciling(c consumers.Consumer) consumers.Consumer {
	c.Waiting = min(c.Waiting, 1)
	if c.Paused {
		c.Pending = 0
	}
	return c
}

// maybeIdle makes the consumer idle if only an event can give it more work. c and v are the inputs of its latest step.
func (r reconciler) maybeIdle(c consumers.Consumer, v *group.View) {
	state := r.state
	starting := r.began.Sub(r.started) <= membershipDelay && v.Progress.Turn.Region != v.Self
	if starting || !state.atRest(c, v) || state.awaitsTimeout(r.g, c, r.began) {
		return
	}
	state.events.idle = true
	state.events.info = c
	state.events.listed = r.listed
}

// atRest reports whether the consumer is paused for another region, or has finished all its messages.
func (c *consumer) atRest(info consumers.Consumer, v *group.View) bool {
	switch {
	case c.step != group.Rest || c.moved || !c.informed || c.order.active:
		return false
	case len(c.acked.Undone()) > 0 || info.Open > 0:
		return false
	case v.Progress.Turn.Region != v.Self:
		return info.Paused
	}
	return !info.Paused && info.Pending == 0 && c.stamp.Backlog == 0 && info.Deliveries == c.acked.Deliveries
}

// awaitsTimeout reports whether the consumer's next step or report can change just because time passes.
func (c *consumer) awaitsTimeout(g *group.Definition, info consumers.Consumer, reconciled time.Time) bool {
	membersMayExpire := info.Waiting == 0 && c.reportedMembers
	newlyAssigned := g.Client == nil && reconciled.Sub(c.since) < memberTimeout
	return membersMayExpire || newlyAssigned || !c.stall.since.IsZero() || !c.expiry.suspectedAt.IsZero()
}

// checkSweep logs a warning if an idle consumer has work although there was no event. Tests fail for that line.
func (r reconciler) checkSweep(ctx context.Context, c consumers.Consumer, v *group.View) {
	step := group.Next(*v)
	was := r.state.events.info
	if step == group.Rest && c.Deliveries <= was.Deliveries {
		return // the position may still have passed other topics, which is not an event
	}
	// An event may have happened since the round began, and only the listing shows that another node has changed the consumer.
	now := readLogState(ctx, r.logWorker)
	switch {
	case !v.Here.Exists || c.Paused != was.Paused || c.Marks != was.Marks || c.Delivered < was.Delivered:
	case r.version() != r.state.events.version || now.since(&r.log).concern(r.state):
	default:
		r.Logger.Warn("an idle consumer group was updated late", "group", r.g.Name, "step", step, "missed_event", true)
	}
}
