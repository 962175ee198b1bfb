package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// reconciler reconciles one group's consumer in one round of a logWorker.
type reconciler struct {
	*logWorker
	g     *group.Definition
	state *consumer
	began time.Time
	sweep bool // the consumer was idle
}

// update reconciles the group, and records whether it has a consumer.
func (r reconciler) update(ctx context.Context) error {
	r.began = time.Now()
	r.sweep = r.state.events.idle
	r.state.wake()
	if r.state.life != r.g.Life {
		r.state.life = r.g.Life
		r.state.members = time.Time{} // the members of a deleted group must not attract the work of its successor
	}
	if err := r.list(ctx); err != nil {
		return err
	}
	err := r.reconcile(ctx)
	// The client of a new group waits until it delivers, and may fetch only once. So the consumer is also started before it is
	// reported.
	if err == nil && !r.g.Deleted && !r.isCreated(r.g.Name) && (r.g.Ephemeral() || r.state.step == group.Make) {
		err = r.reconcile(ctx)
	}
	if _, exists := r.consumers[r.g.Name]; exists && !r.g.Deleted {
		r.status.setCreated(r.g)
	} else {
		r.status.setRemoved(r.g.Name)
	}
	return err
}

// reconcile examines the consumer and executes its next step.
func (r reconciler) reconcile(ctx context.Context) error {
	c, exists, err := r.consumerInfo(ctx)
	if err != nil {
		return err
	}
	r.state.watchdog.stop() // the position must not be newer than the state that is read below
	if r.g.Deleted {
		return r.remove(ctx, exists)
	}
	if ready, err := r.prepare(ctx, c, exists); !ready {
		return err
	}
	if err := r.observe(ctx, c, exists); err != nil {
		return err
	}
	return r.advance(ctx, c, exists)
}

// remove removes the consumer of a deleted group. The deletion counts as applied once the consumer is seen to be gone.
func (r reconciler) remove(ctx context.Context, exists bool) error {
	r.status.setStuck(r.g.Name, "", "")
	r.acks.observer.Unwatch(r.g.Name)
	if exists {
		r.state.moved = true
		return r.held.RemoveConsumer(ctx, r.g.Name)
	}
	r.state.revision = r.g.Revision
	return nil
}

// prepare makes an existing consumer match the group's definition, and reports whether this reconciliation can continue.
func (r reconciler) prepare(ctx context.Context, c consumers.Consumer, exists bool) (ready bool, err error) {
	g, state := r.g, r.state
	// An ephemeral group was deleted and created again before this worker saw its tombstone. Replacing the old consumer
	// is quicker than pausing and resetting it.
	if g.Ephemeral() && c.Marks.Life != 0 && c.Marks.Life < g.Life {
		if err := r.held.RemoveConsumer(ctx, g.Name); err != nil {
			return false, err
		}
		return false, r.ensureConsumer(ctx, g, state)
	}
	if busy, err := r.adopt(ctx, g, state, exists); busy {
		return false, err
	}
	if exists && c.Shut && !c.Paused {
		state.moved = true
		return false, r.held.PauseConsumer(ctx, g.Name) // pause it fully, and continue from that state
	}
	if exists && state.revision != g.Revision {
		if err := r.ensureConsumer(ctx, g, state); err != nil {
			return false, err
		}
	}
	return true, nil
}

// observe refreshes the consumer's acknowledgements and members, and stores its dead letters.
func (r reconciler) observe(ctx context.Context, c consumers.Consumer, exists bool) error {
	g, state := r.g, r.state
	if err := r.read(c, exists); err != nil {
		return err
	}
	state.pruneCancelled()
	turn := r.share(g).Turn
	assigned := turn.Region == r.Region && turn.Number == c.Marks.Turn
	if assigned {
		exhausted := len(state.acked.GivenUp)
		r.storeDeadLetters(ctx, g, state)
		if len(state.acked.GivenUp) < exhausted { // the position must not reach other regions without its evidence
			state.stamp = consumers.Stamp{}
			if err := r.read(c, exists); err != nil {
				return err
			}
		}
	} else { // another consumer has taken over the messages, and they may have been acknowledged there
		state.storeFailures = nil
	}
	linkPaused := g.Scope == group.Once && r.coord.Workers.LinkPaused(r.Log)
	elsewhere := g.Scope == group.Once && (linkPaused || state.hasLeft()) && r.hasMembersElsewhere()
	if linkPaused && elsewhere {
		state.members = time.Time{} // they receive nothing new, and must not keep the work from members in other regions
	} else {
		state.noteMembers(g, c, assigned, elsewhere)
	}
	if !c.Paused {
		state.pausedSince = time.Time{}
	} else if state.pausedSince.IsZero() {
		state.pausedSince = time.Now()
	}
	return nil
}

// advance executes the consumer's next step, and reports the resulting progress.
func (r reconciler) advance(ctx context.Context, c consumers.Consumer, exists bool) error {
	g, state := r.g, r.state
	if err := r.refreshEnd(ctx); err != nil {
		return err
	}
	if err := locateStart(ctx, r.logWorker, g, state); err != nil {
		return err
	}
	state.informed = r.hasSynced(g)
	share, view := r.view(g, state, c, exists)
	if wasReset, err := r.checkHistory(ctx, &view); wasReset || err != nil {
		return err
	}
	state.watchdog.start(r.held, share.PositionKey, &view)
	if err := r.completeView(ctx, share, &view); err != nil {
		return err
	}
	if r.sweep {
		r.checkSweep(ctx, c, &view)
	}
	evidence := evidenceOf(&state.acked, view.Progress.Life) // the step may position the consumer, which discards it
	next, err := r.step(ctx, g, state, view)
	if err != nil {
		return err
	}
	view.Progress = next
	backlog, blocked := countBacklog(r.logWorker, g, state, c, view)
	backlog.Stuck = r.reportStuck(blocked)
	state.reportedMembers = time.Since(state.members) < memberTimeout
	before, after := r.coord.Positions.reportWith(share.PositionKey, next, evidence, state.reportedMembers, backlog)
	sameMembers := slices.Contains(share.Members, r.Region) == state.reportedMembers
	if before == state.events.version && sameMembers && !g.Ordered { // the report has changed no input of the next step
		state.events.version = after
	}
	r.maybeIdle(c, &view)
	return nil
}

// completeView adds the effects of pending messages, ordering, pauses and expired messages to the input of the next step.
func (r reconciler) completeView(ctx context.Context, share Share, view *group.View) (err error) {
	g, state := r.g, r.state
	if err := (pendingMessages{r.logWorker, g, state}).route(ctx, view); err != nil && view.Worker == view.Self { // a handover must not depend on it
		return err
	}
	if err := (strict{r.logWorker, g, &state.order}).enforce(ctx, view); err != nil {
		return err
	}
	if !view.Waits {
		state.blockedAt = time.Time{}
	} else if state.blockedAt.IsZero() {
		state.blockedAt = time.Now()
	}
	view.Waits = view.Waits || g.Paused(time.Now()) || !share.Began(g.Start(share.Part)).Exact()
	if share.Turn.Region == view.Self && !g.Ephemeral() {
		view.Progress.Expiry, err = state.expiry.check(ctx, r.logWorker, g, state, share, view.Here)
		if err != nil && view.Worker == view.Self { // a handover must not depend on this check
			return fmt.Errorf("check for expired messages: %w", err)
		}
	}
	return nil
}

// consumerInfo returns the broker's state of the consumer.
func (r reconciler) consumerInfo(ctx context.Context) (c consumers.Consumer, exists bool, err error) {
	name := r.g.Name
	if _, known := r.consumers[name]; known || r.state.moved {
		c, err = r.held.Consumer(ctx, name)
		switch {
		case err == nil:
			r.consumers[name] = c
		case errors.Is(err, consumers.ErrNoConsumer):
			delete(r.consumers, name)
		default:
			return c, false, err
		}
		r.state.moved = false
	}
	c, exists = r.consumers[name]
	return c, exists, nil
}

// read loads the consumer's acknowledgements if they have changed.
func (r reconciler) read(c consumers.Consumer, exists bool) error {
	if !exists {
		r.state.stamp, r.state.acked = consumers.Stamp{}, consumers.Acked{}
		return nil
	}
	if c.Paused && r.state.quiescent() {
		return nil
	}
	stamp := r.held.AckedStamp(c.Name)
	if stamp == r.state.stamp {
		return nil
	}
	acked, err := readAcks(r.held, c.Name, c.Marks.Life)
	if err == nil {
		if r.state.stamp != (consumers.Stamp{}) {
			r.activeAt = time.Now()
		}
		r.state.wake()
		r.state.stamp = stamp
		r.state.acked = acked
		r.end = max(r.end, acked.Last)
	}
	return err
}

// readAcks returns the acknowledgements of one incarnation of a group. A broker that restarts may lose a reset. If the earlier
// acknowledgements counted for the new incarnation, the group would skip the messages that it should replay.
func readAcks(held logs.Stored, name string, life uint64) (consumers.Acked, error) {
	acked, err := held.Acked(name)
	if err == nil && acked.Life != 0 && acked.Life != life {
		return consumers.Acked{}, errors.New("the broker has lost the group's latest reset")
	}
	return acked, err
}

// hasMembersElsewhere reports whether another region has members of the group and could take over the work.
func (r reconciler) hasMembersElsewhere() bool {
	table, _ := r.coord.Regions.States()
	return slices.ContainsFunc(r.share(r.g).Members, func(region geo.Region) bool {
		return region != r.Region && table.Of(region).StandIn == region
	})
}

// refreshEnd rereads the log's end if the log is assigned here and the group's position is beyond it.
func (r reconciler) refreshEnd(ctx context.Context) error {
	share := r.share(r.g)
	if share.Turn.Region != r.coord.Config.Region || share.Done.Floor() <= r.end || time.Since(r.ended) < roundInterval {
		return nil
	}
	extent, err := r.held.Extent(ctx)
	r.end, r.ended = max(r.end, extent.Last), time.Now()
	return err
}
