package groups

import (
	"context"
	"slices"
	"time"

	"geomq/geo/group"
)

// pendingMessages moves the pending messages of one group on one log between consumers, and applies the replies to them
// that have arrived elsewhere.
type pendingMessages struct {
	*logWorker
	group *group.Definition
	state *consumer
}

// movable reports whether the messages can stay pending while a consumer delivers later ones. The members of an ordered
// group with a window rely on receiving all of them again, in order.
func (m pendingMessages) movable() bool { return !m.group.Ordered || m.group.InFlight() == 1 }

// route observes the members' replies unless the local consumer stays assigned, and applies those that wait for it.
func (m pendingMessages) route(ctx context.Context, v *group.View) error {
	if m.group.Scope != group.Once {
		return nil
	}
	assigned := v.Progress.Turn.Region == v.Self && v.Begun()
	if assigned && v.Worker == v.Self {
		m.acks.observer.Unwatch(m.group.Name)
	} else if err := m.acks.observer.Watch(m.group.Name); err != nil {
		return err
	}
	if !assigned {
		return nil
	}
	m.queueCompleted(&v.Progress)
	return m.applyAcks(ctx, &v.Progress)
}

// queueCompleted acknowledges the pending messages that are in the group's position. The previous region has recorded
// their acknowledgements, and may have stopped before it forwarded them.
func (m pendingMessages) queueCompleted(p *group.Progress) {
	if p.TakenFrom() != "" { // they would count as processed in both regions
		return
	}
	for _, offset := range m.state.acked.Undone() {
		if p.Done.Contains(offset) {
			m.acks.addLocal(m.group.Name, unprocessedAck(offset), nil)
		}
	}
}

// applyAcks gives the queued replies to the local consumer.
func (m pendingMessages) applyAcks(ctx context.Context, p *group.Progress) error {
	return m.acks.drain(m.group.Name, p, func(batch []queuedAck) error {
		for _, ack := range batch {
			if ack.Kind != group.AckCancel {
				continue
			}
			if err := m.exempt(ctx, m.group, m.state, ack.Offset); err != nil {
				return err
			}
		}
		last, err := m.held.Acknowledge(ctx, m.group.Name, acksOf(batch))
		for _, ack := range batch {
			if ack.confirm != nil && ack.Offset <= last {
				ack.confirm()
			}
		}
		return err
	})
}

// snapshot returns the local consumer's state, without the deliveries that are exempt from MaxDeliver.
func (m pendingMessages) snapshot(ctx context.Context) (group.Snapshot, error) {
	s, err := m.held.SnapshotConsumer(ctx, m.group.Name)
	for i, p := range s.Pending {
		s.Pending[i].Deliveries -= min(p.Deliveries, uint64(m.state.cancelled[p.Offset]))
	}
	return s, err
}

// handOver assigns the part to v.Worker. It returns false if the members must first finish their messages.
func (m pendingMessages) handOver(ctx context.Context, v *group.View) (group.Progress, bool) {
	if v.Carries && v.Begun() && len(m.state.acked.Undone()) > 0 {
		s, err := m.snapshot(ctx)
		if err == nil {
			return v.Progress.Carry(v.Worker, s), true
		}
		if v.Here.Open > 0 && !v.Settled {
			return v.Progress, false
		}
		m.Logger.Warn("a consumer group is handed over without its pending messages: they are redelivered, and their delivery counts restart",
			"group", m.group.Name, "error", err)
	}
	return v.Progress.HandOver(v.Worker, v.Own()), true
}

// toRestore returns the messages that stay pending when the local consumer is positioned at p.
func (m pendingMessages) toRestore(ctx context.Context, p *group.Progress) group.Snapshot {
	marks := m.consumers[m.group.Name].Marks
	current := marks.Life == p.Life && marks.Turn == p.Turn.Number && !m.state.superseded
	switch {
	case !m.movable():
	case current && len(m.state.acked.Undone()) > 0:
		s, _ := m.snapshot(ctx) // otherwise they are redelivered
		return s
	case p.Carried.Active():
		return p.Carried.Snapshot
	}
	return group.Snapshot{}
}

// awaitsReplica reports whether carried messages have yet to be replicated to this region. After finishTimeout the
// consumer starts without them, and later delivers them as new messages.
func (m pendingMessages) awaitsReplica(ctx context.Context, p *group.Progress) (bool, error) {
	if !p.Carried.Active() || time.Since(m.state.since) > finishTimeout {
		return false, nil
	}
	extent, err := m.held.Extent(ctx)
	missing := func(pending group.Pending) bool { return pending.Offset > extent.Last }
	return p.Done.Last() > extent.Last || slices.ContainsFunc(p.Carried.Pending, missing), err
}
