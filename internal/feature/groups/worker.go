package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/base/sys"
	"geomq/internal/service/logs"
)

const (
	// roundInterval is the interval between reconciliation rounds. batchDelay coalesces changes, because each one wakes
	// the workers of all logs.
	roundInterval = 300 * time.Millisecond
	batchDelay    = 10 * time.Millisecond
	// quickInterval replaces roundInterval for a consumer in transition, for at most transitionTime. A handover has
	// several steps, and its members receive nothing until the last one.
	quickInterval  = 60 * time.Millisecond
	transitionTime = 3 * time.Second
	// listInterval is the interval between consumer listings. In between, the state on disk is sufficient.
	listInterval = 2 * time.Second
	// idleInterval replaces listInterval once members have been idle for that long.
	idleInterval = 5 * time.Second
)

// logWorker reconciles the groups' consumers on one log. It runs on the log's leader.
type logWorker struct {
	*groupLog
	all, on    []*group.Definition // all known groups, and those that consume the log
	started    time.Time
	held       logs.Stored
	end        geo.Offset
	ended      time.Time // when end was last refreshed without a listing
	listed     time.Time // when consumers was listed; zero forces a refresh
	activeAt   time.Time // last member activity
	duplicates roundSearch
	acks       *ackRouter
	consumers  map[string]broker.Consumer
	known      map[string]*consumer
}

// Work reconciles the groups of a log that this node leads, until ctx is cancelled.
func (c *Coordinator) Work(ctx context.Context, log *logs.Log) {
	l := c.of(log)
	if l.ID.Log.Internal() {
		return
	}
	w := &logWorker{groupLog: l, started: time.Now(), known: map[string]*consumer{}, consumers: map[string]broker.Consumer{}}
	c.expiry.dirty.Store(true) // the log may have been unavailable when the consumers of expired groups were removed
	defer w.pauseOnExit()
	defer l.clearReports()
	defer w.stopWatching()
	w.acks = newAckRouter(l)
	var routing sync.WaitGroup
	defer routing.Wait()
	routing.Go(func() { w.acks.run(ctx) })
	left := w.subscribe(ctx, func(_, name string) string { return group.Left(name) })
	cancelled := w.subscribe(ctx, group.CancelSubject)
	deadLetter := w.subscribe(ctx, group.DeadLetterSubject)
	joined := w.subscribe(ctx, group.Joined)
	ticker := time.NewTicker(roundInterval)
	defer ticker.Stop()
	for all := true; ctx.Err() == nil; {
		definitions, changed := c.Positions.Definitions()
		_, decided := c.Regions.States()
		tick := ticker.C
		if !w.round(ctx, definitions, all) {
			tick = nil
		}
		all = false
		var quick <-chan time.Time
		if slices.ContainsFunc(w.on, w.inTransition) {
			quick = time.After(quickInterval)
		}
		w.acks.wake.Notify() // an assignment may have changed
		select {
		case <-changed:
			sys.Sleep(ctx, batchDelay)
		case <-decided:
			w.listed, all = time.Time{}, true
		case m := <-cancelled:
			w.handleCancel(ctx, w.on, m)
		case m := <-deadLetter:
			w.handleDeadLetter(ctx, m)
		case m := <-joined:
			if state := w.known[groupOf(m)]; state != nil {
				state.members = time.Now()
				state.absence = nil
			}
		case m := <-left:
			if state := w.known[groupOf(m)]; state != nil {
				state.absence = &absence{left: true}
				state.moved = true
			}
		case <-quick:
		case <-tick:
			all = true
		case <-ctx.Done():
		}
	}
}

func (w *logWorker) inTransition(g *group.Definition) bool { return w.known[g.Name].inTransition(g) }

func (w *logWorker) stopWatching() {
	for name, state := range w.known {
		state.watchdog.stop()
		w.acks.observer.Unwatch(name)
	}
}

// pauseTimeout limits pauseOnExit.
const pauseTimeout = time.Second

// pauseOnExit pauses the consumers of a former master. The new master has its own, and members that are still connected
// here must not process the same messages.
func (w *logWorker) pauseOnExit() {
	if !w.coord.Role.HasStandbys() || w.held.CommitLog == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), pauseTimeout)
	defer cancel()
	for name, c := range w.consumers {
		if c.Paused {
			continue
		}
		if err := w.held.PauseConsumer(ctx, name); err != nil {
			w.Logger.Debug("could not pause a consumer", "group", name, "error", err)
		}
	}
}

// round reconciles all groups, or only those that have changed, and reports whether any group needs further rounds.
func (w *logWorker) round(ctx context.Context, definitions []*group.Definition, all bool) (any bool) {
	if !slices.Equal(definitions, w.all) {
		w.all, w.on = definitions, nil
		for _, g := range definitions {
			if settings := w.coord.consumes(w.Log, g); settings != nil {
				w.on = append(w.on, settings)
			}
		}
		w.forgetOthers()
	}
	w.duplicates = roundSearch{}
	for _, g := range w.on {
		state := w.known[g.Name]
		if state == nil {
			state = &consumer{moved: w.coord.Role.SharesStreams()}
			w.known[g.Name] = state
		}
		if g.Deleted && state.revision == g.Revision {
			continue
		}
		any = true
		changed := state.revision != g.Revision || w.share(g).Turn != state.turn
		due := all || changed || state.inTransition(g)
		if !due || time.Now().Before(state.retry) {
			continue
		}
		w.problem(ctx, g, state, w.update(ctx, g, state))
	}
	return any
}

// update reconciles one group, and records whether it has a consumer.
func (w *logWorker) update(ctx context.Context, g *group.Definition, state *consumer) error {
	if state.life != g.Life {
		state.life = g.Life
		state.members = time.Time{} // the members of a deleted group must not attract the work of its successor
	}
	if err := w.list(ctx); err != nil {
		return err
	}
	err := w.reconcile(ctx, g, state)
	// The client of a new ephemeral group may fetch only once, as soon as the consumer is reported. So the consumer is
	// also started before that.
	if err == nil && g.Ephemeral() && !w.isCreated(g.Name) {
		err = w.reconcile(ctx, g, state)
	}
	if _, exists := w.consumers[g.Name]; exists && !g.Deleted {
		w.setCreated(g)
	} else {
		w.setRemoved(g.Name)
	}
	return err
}

// forgetOthers drops the state of the groups that are no longer in w.on.
func (w *logWorker) forgetOthers() {
	for name, state := range w.known {
		if _, found := slices.BinarySearchFunc(w.on, &group.Definition{Name: name}, compareNames); found {
			continue
		}
		state.watchdog.stop()
		w.acks.observer.Unwatch(name)
		if _, exists := w.consumers[name]; exists { // the previous round may have created it after the group expired
			w.coord.expiry.dirty.Store(true)
		}
		delete(w.known, name)
		delete(w.consumers, name)
		w.forgetGroup(name)
	}
}

// problem stores a consumer's reconciliation error, and logs it once.
func (w *logWorker) problem(ctx context.Context, g *group.Definition, state *consumer, err error) {
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		w.setProblem(g.Name, "")
		state.refused = ""
		return
	}
	w.listed, w.held = time.Time{}, logs.Stored{}
	state.retry = time.Now().Add(time.Second)
	missing := errors.Is(err, broker.ErrNoLog) // the log's own status explains that
	if missing && g.IsRetry() {
		return
	}
	if share := w.share(g); !g.Deleted && !missing {
		backlog := Backlog{Lag: share.Lag, Unknown: "its consumer is unavailable", Stuck: w.reportStuck(g, state, err.Error())}
		w.coord.Positions.Report(share.PositionKey, share.Progress, time.Since(state.members) < memberTimeout, backlog)
	}
	if text := err.Error(); text != state.refused {
		state.refused = text
		w.setProblem(g.Name, text)
		w.Logger.Warn("could not reconcile a consumer group, retrying", "group", g.Name, "error", err)
	}
}

// reportStuck returns why the group is stuck, given the reason for which it is blocked right now.
// It records an event when the group becomes stuck and when it recovers.
func (w *logWorker) reportStuck(g *group.Definition, state *consumer, blocked string) string {
	if w.share(g).Turn.Region == w.Region { // otherwise, as after a drain, another region redelivers these messages
		blocked = cmp.Or(state.storeFailures.failure(), blocked)
	}
	stuck := state.stall.persistent(blocked, time.Now())
	if stuck != "" {
		stuck = fmt.Sprintf("group %s is stuck on %s in %s: %s", g.Name, w.ID, w.Region, stuck)
	}
	if g.Ephemeral() { // any reader can create one, so it must not raise an alarm
		return stuck
	}
	refused := state.storeFailures.text(g.Name, w.ID)
	was := w.setStuck(g.Name, stuck, refused)
	stuck = cmp.Or(stuck, refused)
	switch {
	case stuck != "" && !was:
		w.warn(control.GroupStuck, g.Name, stuck)
	case stuck == "" && was:
		w.warn(control.GroupStuck, g.Name, fmt.Sprintf("group %s is no longer stuck on %s in %s", g.Name, w.ID, w.Region))
	}
	return stuck
}

// warn logs text and records it as an event about a group.
func (w *logWorker) warn(kind control.Kind, name, text string) {
	w.Logger.Warn(text)
	w.Events.Record(control.Record{Kind: kind, Key: w.Key(kind) + "/" + name, Log: w.ID.Stream(), Text: text})
}

// list refreshes the log's extent and consumers, unless that was done recently.
func (w *logWorker) list(ctx context.Context) error {
	pause := listInterval
	if time.Since(w.activeAt) > idleInterval {
		pause = idleInterval
	}
	if time.Since(w.listed) < pause && !w.arrivedSince(w.listed) {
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
	consumers := w.consumers
	if w.coord.Role.SharesStreams() {
		// A cluster's list waits for every consumer, including a reader's that exists only on a failed broker. So
		// consumerInfo looks up each group's consumer by name.
		for _, state := range w.known {
			state.moved = true
		}
	} else if consumers, err = held.Consumers(ctx); err != nil {
		return err
	}
	w.held = held
	w.end = extent.Last
	w.consumers = consumers
	w.listed = time.Now()
	return nil
}

// consumerInfo returns the broker's state of a group's consumer.
func (w *logWorker) consumerInfo(ctx context.Context, name string, state *consumer) (c broker.Consumer, exists bool, err error) {
	if state.moved {
		c, err = w.held.Consumer(ctx, name)
		switch {
		case err == nil:
			w.consumers[name] = c
		case errors.Is(err, broker.ErrNoConsumer):
			delete(w.consumers, name)
		default:
			return c, false, err
		}
		state.moved = false
	}
	c, exists = w.consumers[name]
	return c, exists, nil
}

// reconcile examines one group's consumer and executes its next step.
func (w *logWorker) reconcile(ctx context.Context, g *group.Definition, state *consumer) error {
	c, exists, err := w.consumerInfo(ctx, g.Name, state)
	if err != nil {
		return err
	}
	state.watchdog.stop() // the position must not be newer than the state that is read below
	if g.Deleted {
		w.setStuck(g.Name, "", "")
		w.acks.observer.Unwatch(g.Name)
		if exists {
			state.moved = true
			return w.held.RemoveConsumer(ctx, g.Name)
		}
		state.revision = g.Revision
		return nil
	}
	// An ephemeral group was deleted and created again before this worker saw its tombstone. Replacing the old consumer
	// is quicker than pausing and resetting it.
	if g.Ephemeral() && c.Marks.Life != 0 && c.Marks.Life < g.Life {
		if err := w.held.RemoveConsumer(ctx, g.Name); err != nil {
			return err
		}
		return w.ensureConsumer(ctx, g, state)
	}
	if busy, err := (conversion{w}).adopt(ctx, g, state, exists); busy {
		return err
	}
	if exists && c.Shut && !c.Paused {
		state.moved = true
		return w.held.PauseConsumer(ctx, g.Name) // pause it fully, and continue from that state
	}
	if exists && state.revision != g.Revision {
		if err := w.ensureConsumer(ctx, g, state); err != nil {
			return err
		}
	}
	if err := w.read(state, c, exists); err != nil {
		return err
	}
	state.pruneCancelled()
	turn := w.share(g).Turn
	assigned := turn.Region == w.Region && turn.Number == c.Marks.Turn
	if assigned {
		w.probeExhausted(g, state, c)
		w.storeDeadLetters(ctx, g, state)
	} else { // another consumer has taken over the messages, and they may have been acknowledged there
		state.storeFailures = nil
	}
	elsewhere := g.Scope == group.Once && w.hasMembersElsewhere(g)
	if g.Scope == group.Once && w.coord.Workers.LinkPaused(w.Log) && elsewhere {
		state.members = time.Time{} // they receive nothing new, and must not keep the work from members in other regions
	} else {
		state.noteMembers(g, c, assigned, elsewhere)
	}
	if !c.Paused {
		state.pausedSince = time.Time{}
	} else if state.pausedSince.IsZero() {
		state.pausedSince = time.Now()
	}
	if err := w.refreshEnd(ctx, g); err != nil {
		return err
	}
	if err := locateStart(ctx, w, g, state); err != nil {
		return err
	}
	state.informed = w.hasSynced(g)
	share, view := w.view(g, state, c, exists)
	state.watchdog.start(w.held, w.coord.Positions, share.PositionKey, &view)
	if err := (pendingMessages{w, g, state}).route(ctx, &view); err != nil && view.Worker == view.Self { // a handover must not depend on it
		return err
	}
	if err := (strict{w, g, &state.order}).enforce(ctx, &view); err != nil {
		return err
	}
	if !view.Waits {
		state.blockedAt = time.Time{}
	} else if state.blockedAt.IsZero() {
		state.blockedAt = time.Now()
	}
	view.Waits = view.Waits || g.Paused(time.Now()) || !share.Began(g.Start(share.Part)).Exact()
	if share.Turn.Region == view.Self && !g.Ephemeral() {
		view.Progress.Expiry, err = state.expiry.check(ctx, w, g, state, share, view.Here)
		if err != nil && view.Worker == view.Self { // a handover must not depend on this check
			return fmt.Errorf("check for expired messages: %w", err)
		}
	}
	next, err := w.step(ctx, g, state, view)
	if err != nil {
		return err
	}
	view.Progress = next
	backlog, blocked := countBacklog(w, g, state, c, view)
	backlog.Stuck = w.reportStuck(g, state, blocked)
	w.coord.Positions.Report(share.PositionKey, next, time.Since(state.members) < memberTimeout, backlog)
	return nil
}

// hasMembersElsewhere reports whether another region has members of g and could take over the work.
func (w *logWorker) hasMembersElsewhere(g *group.Definition) bool {
	table, _ := w.coord.Regions.States()
	return slices.ContainsFunc(w.share(g).Members, func(r geo.Region) bool { return r != w.Region && table.Of(r).StandIn == r })
}

// refreshEnd rereads the log's end if the log is assigned here and the group's position is beyond it.
func (w *logWorker) refreshEnd(ctx context.Context, g *group.Definition) error {
	share := w.share(g)
	if share.Turn.Region != w.coord.Config.Region || share.Done.Floor() <= w.end || time.Since(w.ended) < roundInterval {
		return nil
	}
	extent, err := w.held.Extent(ctx)
	w.end, w.ended = max(w.end, extent.Last), time.Now()
	return err
}

// ensureConsumer creates the group's consumer, or updates its settings.
func (w *logWorker) ensureConsumer(ctx context.Context, g *group.Definition, state *consumer) error {
	if err := w.Store.Broker.ProtectGroup(g.Name); err != nil {
		return err
	}
	if g.Scope == group.Once {
		if err := w.Store.Broker.HoldMembers(g.Name); err != nil {
			return err
		}
	}
	cfg := consumerConfig(g)
	if cfg.MaxDeliver > 0 {
		cfg.MaxDeliver += state.extra()
	}
	c, err := w.held.MakeConsumer(ctx, cfg)
	if err == nil {
		state.revision, w.consumers[g.Name] = g.Revision, c
	}
	return err
}

func consumerConfig(g *group.Definition) broker.ConsumerConfig {
	return broker.ConsumerConfig{
		Name: g.Name, Topics: g.Filter(), AckWait: g.AckWait, Backoff: g.Backoff, MaxDeliver: g.DeliveryLimit(), MaxAckPending: g.InFlight(),
	}
}

// read loads the consumer's acknowledgements if they have changed.
func (w *logWorker) read(state *consumer, c broker.Consumer, exists bool) error {
	if !exists {
		state.stamp, state.acked = broker.Stamp{}, broker.Acked{}
		return nil
	}
	if c.Paused && state.quiescent() {
		return nil
	}
	stamp := w.held.AckedStamp(c.Name)
	if stamp == state.stamp {
		return nil
	}
	acked, err := w.held.Acked(c.Name)
	if err == nil {
		if state.stamp != (broker.Stamp{}) {
			w.activeAt = time.Now()
		}
		state.stamp = stamp
		state.acked = acked
		w.end = max(w.end, acked.Last)
	}
	return err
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
