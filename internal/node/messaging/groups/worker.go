package groups

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/consume/consumers"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// roundInterval is the interval between reconciliation rounds. batchDelay coalesces changes.
	roundInterval = 300 * time.Millisecond
	batchDelay    = 10 * time.Millisecond
	// A failover repeats the messages whose acknowledgements were not replicated. With at most fewGroups it is cheap to report them
	// sooner, so activeInterval replaces roundInterval while members are active.
	activeInterval = roundInterval / 2
	fewGroups      = 32
	// quickInterval replaces roundInterval for a consumer in transition, for at most transitionTime. A handover has
	// several steps, and its members receive nothing until the last one.
	quickInterval  = 60 * time.Millisecond
	transitionTime = 3 * time.Second
	// shortTransitionTime replaces transitionTime unless the group is ordered.
	shortTransitionTime = 500 * time.Millisecond
	// quietInterval replaces roundInterval while all consumers are idle. A new message or member ends that at once.
	quietInterval = time.Second
	// listInterval is the interval between consumer listings. In between, events are sufficient.
	listInterval = 2 * time.Second
	// idleInterval replaces listInterval once members have been idle for that long.
	idleInterval = 5 * time.Second
)

// logWorker reconciles the groups' consumers on one log. It runs on the log's leader.
type logWorker struct {
	*groupLog
	all, on       []*group.Definition // all known groups, and those that consume the log
	settings      *configs.Log        // with which all was compared
	states        []*consumer         // for each group in on
	changing      []*consumer         // those that a partial round examines
	hasOrdered    bool                // on has an ordered group
	sharesVersion uint64              // of Positions, as of the latest round
	listings      int
	started       time.Time
	held          logs.Stored
	end           geo.Offset
	ended         time.Time // when end was last refreshed without a listing
	listed        time.Time // when consumers was listed; zero forces a refresh
	activeAt      time.Time // last member activity
	log           logState  // as of the latest full round
	watchdog      *ackWatchdog
	ends          partEnds // of the other origins' parts
	aroundStart   startAnchors
	deletions     deletionCheck
	acks          *ackRouter
	consumers     map[string]consumers.Consumer
	known         map[string]*consumer

	// See hasOutdatedReport.
	incompleteSince time.Time
	reportBudget    int
}

// Work reconciles the groups of a log that this node leads, until ctx is cancelled.
func (c *Coordinator) Work(ctx context.Context, log *logs.Log) {
	l := c.of(log)
	if l.ID.Log.Internal() {
		return
	}
	w := &logWorker{groupLog: l, started: time.Now(), known: map[string]*consumer{}, consumers: map[string]consumers.Consumer{}, ends: partEnds{}}
	c.Tombstones.requestCleanUp() // the log may have been unavailable when the consumers of expired groups were removed
	defer w.pauseOnExit()
	defer l.status.clearReports()
	defer w.stopWatching()
	w.watchdog = newAckWatchdog(c.Positions)
	w.acks = newAckRouter(l)
	var routing sync.WaitGroup
	defer routing.Wait()
	routing.Go(func() { w.acks.run(ctx) })
	routing.Go(func() { w.watchdog.run(ctx) })
	cancelled := w.subscribe(ctx, maxPendingRequests, group.CancelSubject(w.ID.Stream(), "*"))
	deadLetter := w.subscribe(ctx, maxPendingRequests, group.DeadLetterSubject(w.ID.Stream(), "*"))
	presence := w.subscribe(ctx, maxAnnouncements, group.Joined(w.ID.Stream(), "*"), group.Left("*"))
	changed, stopWatching := c.Positions.watch(func(g *group.Definition) bool { return serves(log, g) || deadletters.IsLog(&log.Config) })
	defer stopWatching()
	interval := roundInterval
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var quietUntil time.Time
	for all := true; ctx.Err() == nil; {
		if all {
			quietUntil = time.Now().Add(w.untilQuietRound())
		}
		reconfigured := w.Reconfigured()
		definitions := c.Positions.Definitions()
		_, decided := c.Regions.States()
		w.notePresence(presence)
		tick := ticker.C
		var announced <-chan *nats.Msg
		var written <-chan struct{}
		switch active := w.round(ctx, definitions, all); {
		case !active:
			tick = nil
			announced = presence // they concern the groups of other logs
		case w.quiet():
			tick = time.After(time.Until(quietUntil))
			announced = presence
			written = w.log.written
			w.watchdog.suspend()
		}
		all = false
		if next := w.interval(); next != interval {
			interval = next
			ticker.Reset(interval)
		}
		var quick <-chan time.Time
		if len(w.changing) > 0 {
			quick = time.After(quickInterval)
		}
		w.acks.wake.Notify() // an assignment may have changed
		select {
		case <-changed:
			sys.Sleep(ctx, batchDelay)
		case <-reconfigured:
		case <-decided:
			w.listed, all = time.Time{}, true
		case m := <-cancelled:
			w.handleCancel(ctx, w.on, m)
		case m := <-deadLetter:
			w.handleDeadLetter(ctx, m)
		case m := <-announced:
			w.noteAnnouncement(m)
		case <-written:
		case <-quick:
		case <-tick:
			all = true
		case <-ctx.Done():
		}
		if written != nil {
			w.watchdog.postpone()
		}
	}
}

// quiet reports whether all consumers are idle, all regions respond, and the log has not grown since the last full round.
func (w *logWorker) quiet() bool {
	select {
	case <-w.log.written:
		return false
	default:
	}
	busy := func(c *consumer) bool { return !c.events.idle && c.needsRounds() }
	healthy := w.log.known && len(w.log.silent) == 0
	return healthy && w.log.written != nil && !slices.ContainsFunc(w.states, busy)
}

// untilQuietRound returns the time until the next full round of a quiet log. Nothing signals that a drained region has stopped, so a node
// with many logs may wait longer only while all regions are up.
func (w *logWorker) untilQuietRound() time.Duration {
	for _, decision := range w.log.states {
		if decision.State != states.Up {
			return sys.UntilTick(quietInterval)
		}
	}
	return w.Store.UntilIdleTick(quietInterval)
}

// interval returns the time between full rounds.
func (w *logWorker) interval() time.Duration {
	if len(w.all) <= fewGroups && time.Since(w.activeAt) < time.Second {
		return activeInterval
	}
	return roundInterval
}

// noteChange makes the next round examine a consumer, even if it is a partial one.
func (w *logWorker) noteChange(state *consumer) {
	if !state.events.mayHaveChanged {
		state.events.mayHaveChanged = true
		w.changing = append(w.changing, state)
	}
}

func (w *logWorker) stopWatching() {
	for name, state := range w.known {
		state.watchdog.stop()
		w.acks.observer.Unwatch(name)
	}
}

// pauseTimeout limits pauseOnExit, and the retries of pauseConsumers.
const pauseTimeout = time.Second

// pauseOnExit pauses the consumers of a former master. The new master has its own, and members that are still connected
// here must not process the same messages.
func (w *logWorker) pauseOnExit() {
	if !w.coord.Role.HasStandbys() || w.held.CommitLog == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), pauseTimeout)
	defer cancel()
	var running []string
	for name, c := range w.consumers {
		if !c.Paused || w.known[name].moved {
			running = append(running, name)
		}
	}
	pauseConsumers(ctx, w.Log, w.held, running)
}

// round reconciles all groups that are not idle, or only those that have changed, and reports whether any group needs further rounds.
func (w *logWorker) round(ctx context.Context, definitions []*group.Definition, all bool) (active bool) {
	if !slices.Equal(definitions, w.all) || w.Current() != w.settings {
		w.setDefinitions(definitions)
	}
	clear(w.ends)
	w.deletions.complete = false
	w.skips.report(w.Log)
	before := w.log
	if all && len(w.on) > 0 {
		w.log = readLogState(ctx, w)
		resetReportBudget(w, &before)
	}
	changes := w.log.since(&before)
	noteSharedChanges(w)
	if all && w.log.known && w.listingDue() {
		w.listed = time.Time{}
		_ = w.list(ctx) // each reconciliation repeats it, and reports the error
	}
	examined := w.changing
	w.changing = nil
	if all {
		examined = w.states
	}
	complete := all
	for i, state := range examined {
		if !state.needsRounds() {
			state.events.mayHaveChanged = false
			continue
		}
		g := state.group
		r := reconciler{logWorker: w, g: g, state: state}
		r.noteEvents(changes)
		if state.events.idle && (!all || r.staysIdle(ctx, i)) {
			continue
		}
		due := all || state.revision != g.Revision || state.inTransition(g) || w.share(g).Turn != state.turn
		if due && !time.Now().Before(state.retry) && ctx.Err() == nil {
			r.reportProblem(ctx, r.update(ctx))
		}
		if !state.events.idle && state.inTransition(g) {
			w.noteChange(state)
		}
		complete = complete && state.refused == ""
	}
	if complete {
		w.watchdog.postpone()
	}
	return slices.ContainsFunc(w.states, (*consumer).needsRounds)
}

// setDefinitions selects the groups that consume the log. Both the old and the new definitions are sorted by name.
//
// Those that have not changed are not compared with the log again.
func (w *logWorker) setDefinitions(definitions []*group.Definition) {
	previous, states := w.on, w.states
	compared := w.all
	if settings := w.Current(); settings != w.settings || deadletters.IsLog(settings) { // retries also depend on another log
		w.settings = settings
		compared = nil
	}
	w.all = definitions
	w.on = make([]*group.Definition, 0, len(previous)+1)
	w.states = make([]*consumer, 0, len(previous)+1)
	w.hasOrdered = false
	var at, comparedAt int
	for _, g := range definitions {
		var state *consumer
		wasCompared := seek(compared, &comparedAt, g)
		switch {
		case seek(previous, &at, g):
			state = states[at-1]
		case wasCompared:
			continue
		default:
			if g = w.coord.consumes(w.Log, g); g == nil {
				continue
			}
			state = w.redefine(g)
		}
		w.on = append(w.on, g)
		w.states = append(w.states, state)
		w.hasOrdered = w.hasOrdered || g.Ordered
	}
	w.watchdog.watch(w.states)
	if len(w.known) > len(w.on) {
		w.forgetOthers()
	}
}

// seek advances an index of definitions that are sorted by name. It reports whether it has found g, which it then passes.
func seek(sorted []*group.Definition, at *int, g *group.Definition) bool {
	for ; *at < len(sorted); *at++ {
		switch other := sorted[*at]; {
		case other == g:
			*at++
			return true
		case other.Name >= g.Name:
			return false
		}
	}
	return false
}

// redefine returns the state of a group's consumer with a new definition.
func (w *logWorker) redefine(g *group.Definition) *consumer {
	state := cmp.Or(w.known[g.Name], &consumer{moved: true})
	if state.group != nil && !slices.Equal(state.group.Filter(), g.Filter()) {
		state.revision = 0 // a reload extends a filter without a new revision
	}
	state.group = g
	w.noteChange(state)
	w.known[g.Name] = state
	return state
}

// forgetOthers drops the state of the groups that are no longer in w.on.
func (w *logWorker) forgetOthers() {
	for name, state := range w.known {
		if _, found := slices.BinarySearchFunc(w.on, &group.Definition{Name: name}, compareNames); found {
			continue
		}
		state.group = nil
		state.watchdog.stop()
		w.acks.observer.Unwatch(name)
		if _, exists := w.consumers[name]; exists { // the previous round may have created it after the group expired
			w.coord.Tombstones.requestCleanUp()
		}
		delete(w.known, name)
		delete(w.consumers, name)
		w.status.forgetGroup(name)
	}
}

// warn logs text and records it as an event about a group.
func (w *logWorker) warn(kind control.Kind, name, text string) {
	w.Logger.Warn(text)
	w.Events.Record(control.Record{Kind: kind, Key: w.Key(kind) + "/" + name, Log: w.ID.Stream(), Text: text})
}

func (w *logWorker) listingDue() bool {
	pause := listInterval
	if time.Since(w.activeAt) > idleInterval {
		pause = idleInterval
	}
	return time.Since(w.listed) >= pause || w.arrivedSince(w.listed)
}

// list refreshes the log's extent and has its consumers looked up again, unless that was done recently.
func (w *logWorker) list(ctx context.Context) error {
	if !w.listingDue() {
		return nil
	}
	held := w.held
	if held.CommitLog == nil {
		var err error
		if held, err = w.Lookup(ctx); err != nil {
			return err
		}
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	// consumerInfo also looks for the consumers that did not exist so far.
	for _, state := range w.states {
		state.moved = true
	}
	w.held = held
	w.end = extent.Last
	w.listed = time.Now()
	w.listings++
	return nil
}

// share returns the group's state on the log.
func (w *logWorker) share(g *group.Definition) Share {
	here := w.coord.Config.Region
	part, first := g.PartOf(w.ID, here), w.ID.Origin
	if g.Scope == group.Everywhere {
		first = here
	}
	return w.coord.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), first)
}
