package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// checkOrder rejects an ordered group on a log that spreads messages over queues without a key.
func checkOrder(g *group.Definition, on []*logs.Log, queues Queues) error {
	for _, log := range on {
		if spread := queues.SpreadOf(log.Config, log.ID.Origin); g.Ordered && spread.Several() && spread.Key == 0 && spread.Header == "" {
			return fmt.Errorf("%w: log %s has several queues and no key, so its messages have no order; give it a key, such as key: {token: 3}, or one queue",
				api.ErrRefused, log.ID.Log)
		}
	}
	return nil
}

const (
	// Gateways and clients fail back some time after the decision. The first new message shows that they have begun, and
	// they then get producerGrace to finish. Without such a message they get failbackTimeout.
	producerGrace   = 500 * time.Millisecond
	failbackTimeout = time.Minute
	// standInTimeout is how long after that the assigned region waits for the failover region to report the end of its log.
	standInTimeout = 5 * time.Second
	// drainGrace is how long the other logs wait for the last messages of a draining region. Gateways usually move
	// their producers within that time. Afterwards the logs wait only for a known backlog.
	drainGrace = 2 * time.Second
)

// orderState is the worker's state for an ordered group's consumer.
type orderState struct {
	draining   time.Time // when a region was first seen draining; zero if none is
	returnedAt time.Time // when the producers count as failed back; zero outside a failback
	active     bool      // a failover can make the origins' logs wait for each other
	limited    bool      // the consumer has a limit
}

// producers returns how far the producers of line have failed back.
func (o *orderState) producers(line *group.Line, now time.Time) group.Failback {
	failingBack, resumed := line.FailingBack()
	if !failingBack {
		o.returnedAt = time.Time{}
		return group.Returning
	}
	deadline := now.Add(failbackTimeout)
	if resumed {
		deadline = now.Add(producerGrace)
	}
	if o.returnedAt.IsZero() || deadline.Before(o.returnedAt) {
		o.returnedAt = deadline
	}
	switch {
	case now.Before(o.returnedAt):
		return group.Returning
	case now.Before(o.returnedAt.Add(standInTimeout)):
		return group.Returned
	}
	return group.Overdue
}

// strict enforces an ordered group's ordering on one log.
type strict struct {
	*logWorker
	group *group.Definition
	state *orderState
}

// enforce records the log's failovers in v, and sets v.Waits if the group must finish another origin's log first.
func (s strict) enforce(ctx context.Context, v *group.View) error {
	lines, err := s.lines(ctx, v.Progress)
	if err != nil {
		return err
	}
	s.state.active = lines != nil
	origin := s.ID.Origin
	if own := lines.Of(origin); own != nil && s.hasSynced(s.group) { // the regions' states may be outdated before that
		own.Progress.Failovers = lines.Observe(origin, s.Region, s.state.producers(own, time.Now()))
		v.Progress.Failovers = own.Progress.Failovers
	} else {
		s.state.returnedAt = time.Time{}
	}

	first, stream := s.ID, ""
	if first.Origin = lines.First(origin); first.Origin != "" {
		stream = first.Stream()
		v.Waits = true
	}
	s.status.setWaitsFor(s.group.Name, stream)
	return s.limit(ctx, lines, v)
}

// limit stops the consumer at the offset after which it has to wait. It stays stopped until it has been paused.
func (s strict) limit(ctx context.Context, lines group.Lines, v *group.View) error {
	if !v.Here.Exists || v.Waits || v.Worker != v.Self || v.Progress.Turn.Region != v.Self {
		return nil
	}
	through := lines.Limit(s.ID.Origin)
	if through == 0 && !s.state.limited && !s.consumers[s.group.Name].Limited {
		return nil
	}
	err := s.held.LimitConsumer(ctx, s.group.Name, through)
	s.state.limited = through > 0 || err != nil
	return err
}

// lines returns the logs of all origins for this queue, or nil if none can block another. own is the progress of this log.
func (s strict) lines(ctx context.Context, own group.Progress) (lines group.Lines, err error) {
	g := s.group
	if !g.Ordered || g.Scope != group.Once {
		return nil, nil
	}
	table, _ := s.coord.Regions.States()
	var on []*logs.Log
	for _, log := range s.coord.logsOf(g) {
		if log.ID.Log != s.ID.Log || log.ID.Queue != s.ID.Queue {
			continue
		}
		origin := log.ID.Origin
		decision := table.Of(origin)
		line := group.Line{
			Origin: origin, StandIn: table.ServingRegion(origin, log.ConsumerRegions()),
			Term: decision.Term, Draining: decision.State == states.Draining, Progress: own,
		}
		if origin != s.ID.Origin {
			line.Progress = s.coord.Positions.shareOf(g, log.ID).Progress
		}
		on = append(on, log)
		lines = append(lines, line)
	}
	if !slices.ContainsFunc(lines, func(line group.Line) bool { return line.Draining }) {
		s.state.draining = time.Time{}
	} else if s.state.draining.IsZero() {
		s.state.draining = time.Now()
	}
	if lines.AtHome() {
		return nil, nil
	}
	for i, l := range on {
		lines[i].Growing = lines[i].Draining && time.Since(s.state.draining) < drainGrace
		if lines[i].Last, lines[i].End, err = newest(ctx, l, g.Filter()); err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// newest returns the offset of the last local entry that matches topics, and the end of the local copy.
func newest(ctx context.Context, log *logs.Log, topics geo.Topics) (last, end geo.Offset, err error) {
	held, err := log.Lookup(ctx)
	if errors.Is(err, broker.ErrNoLog) {
		return 0, 0, nil
	}
	var extent geo.Extent
	if err == nil {
		extent, err = held.Extent(ctx)
	}
	if err == nil {
		last, err = held.Newest(ctx, topics...)
	}
	return last, extent.Last, err
}
