package groups

import (
	"context"
	"errors"
	"fmt"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/logs"
)

// checkOrder rejects an ordered group on a log that spreads messages over queues without a key.
func checkOrder(g *group.Definition, on []*logs.Log, queues Queues) error {
	for _, log := range on {
		if spread := queues.SpreadOf(log.Config, log.ID.Origin); g.Ordered && spread.Several() && spread.Key == 0 && spread.Header == "" {
			return fmt.Errorf("%w: log %s has several queues and no key, so its messages have no order; give it a key, such as key: {token: 3}, or one queue",
				admin.ErrRefused, log.ID.Log)
		}
	}
	return nil
}

// strict enforces an ordered group's ordering on one log.
type strict struct {
	*logWorker
	group *group.Definition
}

// waits reports whether the group must finish another origin's log first.
func (s strict) waits(ctx context.Context) (bool, error) {
	lines, err := s.lines(ctx)
	first, stream := s.ID, ""
	if first.Origin = lines.First(s.ID.Origin); first.Origin != "" {
		stream = first.Stream()
	}
	s.setWaitsFor(s.group.Name, stream)
	return stream != "", err
}

// lines returns the logs of all origins for this queue, or nil if none can block another.
func (s strict) lines(ctx context.Context) (lines group.Lines, err error) {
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
		part := g.PartOf(log.ID, s.coord.Config.Region)
		share := s.coord.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), log.ID.Origin)
		on = append(on, log)
		serving := table.ServingRegion(log.ID.Origin, log.ConsumerRegions())
		lines = append(lines, group.Line{Origin: log.ID.Origin, StandIn: serving, Progress: share.Progress})
	}
	if lines.AtHome() {
		return nil, nil
	}
	for i, l := range on {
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

// ahead returns what the group must process before it continues with a log that is handed over to next. On failback,
// the log's new entries come after everything that this region's own log has now.
func (s strict) ahead(ctx context.Context, state *consumer, next geo.Region) (*group.Ahead, error) {
	if !s.group.Ordered || next != s.ID.Origin {
		return s.share(s.group).Ahead, nil
	}
	from, err := state.failbackAt, error(nil)
	if from == 0 { // the consumer was already paused
		from, err = s.held.Newest(ctx, s.group.Filter()...)
	}
	for _, log := range s.coord.logsOf(s.group) {
		if err == nil && log.IsOwn() && log.ID.Log == s.ID.Log && log.ID.Queue == s.ID.Queue {
			var last geo.Offset
			last, _, err = newest(ctx, log, s.group.Filter())
			return &group.Ahead{Origin: log.ID.Origin, Through: last, From: from}, err
		}
	}
	return nil, err
}
