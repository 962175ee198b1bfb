package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
)

const (
	// finishTimeout is how long members may finish their messages before a handover that cannot carry them, and
	// before a drained region may be stopped.
	finishTimeout = 5 * time.Second
	// membershipDelay is how long a starting node may need to learn of the membership changes that it has missed.
	membershipDelay = 3 * time.Second
)

// noTurn marks a consumer that has no assignment.
const noTurn = ^uint64(0)

// view returns the input of group.Next. Its progress includes the local members' acknowledgements.
func (w *logWorker) view(g *group.Definition, state *consumer, c consumers.Consumer, exists bool) (Share, group.View) {
	coord := w.coord
	share := w.share(g)
	here := group.Here{
		Exists: exists, Paused: c.Paused, Life: c.Marks.Life, Turn: c.Marks.Turn,
		Done: group.Except(state.acked.Last, state.acked.Undone()), Open: len(state.acked.Open),
	}
	progress := share.Progress
	if exists && !state.seen { // an elected master may have been a slave in the meantime
		state.seen, state.superseded = true, w.coord.Role.HasStandbys() && !here.Done.Covers(progress.Done)
	}
	if state.superseded || state.needsSkip {
		here.Turn = noTurn
	}
	if exists && here.Life == progress.Life {
		progress = progress.Merge(group.Progress{Life: here.Life, Done: here.Done})
	}
	view := group.View{
		Self: coord.Config.Region, Worker: coord.Config.Region, Progress: progress, Here: here, End: w.end,
		Settled: time.Since(state.paused) > finishTimeout && (!state.needsSkip || time.Since(state.pausedSince) > finishTimeout),
	}
	if progress.Turn.Region == view.Self && view.Begun() {
		view.Progress = progress.Restored()
	}
	if state.turn != progress.Turn || state.since.IsZero() {
		state.turn, state.since = progress.Turn, time.Now()
	}
	if g.Scope == group.Once {
		members := share.Members
		table, _ := coord.Regions.States()
		// Members may be about to connect. Those of an application's group announce themselves, and get the work back at once.
		// The members of a failed region connect to its failover region.
		failed := progress.TakenFrom()
		expected := failed == "" || table.ServingRegion(failed, w.ConsumerRegions()) == w.Region
		if time.Since(state.since) < memberTimeout && g.Client == nil && expected && !state.hasLeft() {
			members = append(slices.Clone(members), coord.Config.Region)
		}
		team := group.Team{
			Self: coord.Config.Region, Origin: w.ID.Origin, Regions: w.ConsumerRegions(), Holder: progress.Turn.Region,
			Members: members, Silent: coord.Regions.Silent(), States: table, Sticky: g.Client != nil,
		}
		view.Worker, view.Gone = team.Worker()
		state.events.team = &team
		view.Carries = pendingMessages{w, g, state}.movable()
		// A region that no longer holds the log cannot hand over. A node that has just started may not know yet that the
		// region was added.
		if !slices.Contains(w.Regions(), team.Holder) && time.Since(w.started) > membershipDelay {
			view.Gone = true
		}
	}
	return share, view
}

// step executes the next step and returns the resulting progress.
func (w *logWorker) step(ctx context.Context, g *group.Definition, state *consumer, v group.View) (group.Progress, error) {
	next, p := group.Next(v), v.Progress
	if next != state.step && next != group.Rest && next != group.Make {
		state.steppedAt = time.Now()
	}
	state.step = next
	if next != group.Resume && next != group.Serve {
		state.awaitedAt = time.Time{}
	}
	if next != group.Rest {
		state.wake()
		ctx = w.withPipeline(ctx, &p)
	}
	switch next {
	case group.Rest:
		return p, nil
	case group.Make:
		return p, w.ensureConsumer(ctx, g, state)
	case group.Hold:
		state.paused, state.moved = time.Now(), true
		return p, w.held.PauseConsumer(ctx, g.Name)
	case group.Resume:
		if !state.informed || !w.hasArrived() {
			return p, nil
		}
		if w.awaitsOtherOrigins(ctx, g, state) {
			return p, nil
		}
		state.moved = true
		return p, w.resume(ctx, w.held, g.Name)
	case group.Serve:
		if !state.informed || !w.hasArrived() {
			return p, nil
		}
		if time.Since(state.since) < finishTimeout && w.coord.Positions.requestIfIncomplete(w.share(g).PositionKey) {
			return p, nil
		}
		if p.Owes(v.Self) {
			return w.compare(g, p, v.Own()), nil // saved before the consumer's state is reset
		}
		if waits, err := (pendingMessages{w, g, state}).awaitsReplica(ctx, &p); waits || err != nil {
			return p, err
		}
		if w.awaitsOtherOrigins(ctx, g, state) {
			return p, nil
		}
		state.watchdog.stop()
		p, state.moved = p.Give(v.Own()), true
		err := w.serve(ctx, g, state, p, &v.Here)
		state.stamp, state.acked = consumers.Stamp{}, consumers.Acked{} // outdated
		p.Expiry.Deliveries, p.Expiry.Version = 0, p.Expiry.Version+1   // the consumer's count has changed
		state.superseded, state.needsSkip = state.superseded && err != nil, state.needsSkip && err != nil
		return p, err
	case group.HandOver:
		handed, ok := pendingMessages{w, g, state}.handOver(ctx, &v)
		if !ok {
			return p, nil
		}
		p = handed
	case group.Take:
		p = p.Take(v.Self)
	}
	w.Logger.Info("a consumer group is reassigned", "group", g.Name, "from", v.Progress.Turn.Region, "to", p.Turn.Region, "turn", p.Turn.Number)
	return p, nil
}

// withPipeline lets a step share its writes with those of other groups. A failover or a drain takes the same step for all of them.
func (w *logWorker) withPipeline(ctx context.Context, p *group.Progress) context.Context {
	// The next round discards the carried messages if the cursor has them. Only a replicated cursor delays that until they are stored.
	if p.Carried.Active() && (!w.coord.Role.SharesStreams() || w.coord.Configured.Copies(w.ID.Log) == 1) {
		return ctx
	}
	return cursors.BeginPipeline(ctx)
}

// ensureConsumer creates the group's consumer, or updates its settings.
func (w *logWorker) ensureConsumer(ctx context.Context, g *group.Definition, state *consumer) error {
	w.Store.Broker.Gate().Protect(g.Name)
	if g.Scope == group.Once {
		w.Store.Broker.Gate().HoldMembers(g.Name)
	}
	cfg := w.consumerConfig(g)
	if cfg.MaxDeliver > 0 {
		cfg.MaxDeliver += state.extra()
	}
	c, err := w.held.MakeConsumer(ctx, cfg)
	if err == nil {
		state.revision, w.consumers[g.Name] = g.Revision, c
	}
	return err
}

func (w *logWorker) consumerConfig(g *group.Definition) consumers.Config {
	cfg := consumers.Config{
		Name: g.Name, Topics: g.FilterOn(w.ID.Log), AckWait: g.AckWait, Backoff: g.Backoff, MaxDeliver: g.DeliveryLimit(), MaxAckPending: g.InFlight(),
	}
	if g.Client == nil {
		return cfg
	}
	cfg.Requested = g.Client.Config
	if wasReset := g.Start(g.PartOf(w.ID, w.Region)).Life != g.Life; !wasReset {
		cfg.Latest = g.Client.Latest[w.ID.Stream()]
	}
	return cfg
}

// compare counts the messages that both this region and another one have processed since this region was declared down.
func (w *logWorker) compare(g *group.Definition, p group.Progress, here group.Position) group.Progress {
	next, twice := p.Compare(here)
	if len(twice) == 0 {
		return next
	}
	text := fmt.Sprintf("group %s processed %s of %s in two regions: %s was declared down, but had also processed them",
		g.Name, geo.Entries(next.Twice-p.Twice), w.ID, w.coord.Config.Region)
	w.Logger.Warn(text, "first", twice[0].First, "last", twice.Last())
	w.Events.Record(control.Record{
		Kind: control.GroupTwice, Key: w.Key(control.GroupTwice) + "/" + g.Name, Log: w.ID.Stream(), Text: text,
	})
	return next
}

// hasSynced reports whether the initial sync of assignments has finished.
func (w *logWorker) hasSynced(g *group.Definition) bool {
	if g.Scope == group.Everywhere {
		return true
	}
	select {
	case <-w.coord.sync.known:
		return true
	default:
		return false
	}
}

// serve moves a paused consumer to the group's position and resumes it.
func (w *logWorker) serve(ctx context.Context, g *group.Definition, state *consumer, p group.Progress, here *group.Here) error {
	again, err := w.position(ctx, g, state, p, here)
	if err != nil {
		return err
	}
	if err := w.held.MarkConsumer(ctx, g.Name, consumers.Marks{Life: p.Life, Turn: p.Turn.Number}); err != nil {
		return err
	}
	// From here on the consumer takes its members' replies itself. The earlier ones must precede any redelivery.
	w.acks.observer.Unwatch(g.Name)
	if err := (pendingMessages{w, g, state}).applyAcks(ctx, &p); err != nil {
		return err
	}
	if err := w.resume(ctx, w.held, g.Name); err != nil {
		return err
	}
	w.status.addRedelivered(g.Name, again)
	w.Logger.Info("a consumer group is active in this region", "group", g.Name, "committed_offset", p.Done.Floor(), "turn", p.Turn.Number, "again", again)
	return nil
}

// position moves a paused consumer to the group's position, and returns the number of processed offsets that will be
// redelivered.
func (w *logWorker) position(ctx context.Context, g *group.Definition, state *consumer, p group.Progress, here *group.Here) (again uint64, err error) {
	isNew := w.consumers[g.Name].New
	if isNew && len(p.Done)+len(here.Done) == 0 && !p.Carried.Active() {
		return 0, nil
	}
	extent, err := w.held.Extent(ctx)
	if err != nil {
		return 0, err
	}
	previous := pendingMessages{w, g, state}.toRestore(ctx, &p)
	done := p.Done.Union(previous.Done()).Within(extent.Last)
	if len(state.cancelled) > 0 { // the restored counts do not include these deliveries
		state.cancelled = nil
		state.revision = 0
	}
	if !state.hasLeft() {
		state.absence = &absence{}
	}
	state.absence.counted = false
	return w.held.PositionConsumer(ctx, g.Name, done, previous)
}
