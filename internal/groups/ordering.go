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
	for _, d := range on {
		if spread := queues.SpreadOf(d.Config, d.ID.Origin); g.Ordered && spread.Several() && spread.Key == 0 && spread.Header == "" {
			return fmt.Errorf("%w: log %s has several queues and no key, so its messages have no order; give it a key, such as key: {token: 3}, or one queue",
				admin.ErrRefused, d.ID.Log)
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
func (w strict) waits(ctx context.Context) (bool, error) {
	lines, err := w.lines(ctx)
	first, stream := w.ID, ""
	if first.Origin = lines.First(w.ID.Origin); first.Origin != "" {
		stream = first.Stream()
	}
	w.setWaitsFor(w.group.Name, stream)
	return stream != "", err
}

// lines returns the logs of all origins for this queue, or nil if none can block another.
func (w strict) lines(ctx context.Context) (lines group.Lines, err error) {
	g := w.group
	if !g.Ordered || g.Scope != group.Once {
		return nil, nil
	}
	table, _ := w.coord.Regions.States()
	var on []*logs.Log
	for _, d := range w.coord.logsOf(g) {
		if d.ID.Log != w.ID.Log || d.ID.Queue != w.ID.Queue {
			continue
		}
		part := g.PartOf(d.ID, w.coord.Config.Region)
		share := w.coord.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), d.ID.Origin)
		on = append(on, d)
		lines = append(lines, group.Line{Origin: d.ID.Origin, StandIn: table.Of(d.ID.Origin).StandIn, Progress: share.Progress})
	}
	if lines.AtHome() {
		return nil, nil
	}
	for i, d := range on {
		if lines[i].Last, lines[i].End, err = newest(ctx, d, g.Filter()); err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// newest returns the offset of the last local entry that matches topics, and the end of the local copy.
func newest(ctx context.Context, d *logs.Log, topics geo.Topics) (last, end geo.Offset, err error) {
	held, err := d.Lookup(ctx)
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
func (w strict) ahead(ctx context.Context, state *consumer, next geo.Region) (*group.Ahead, error) {
	if !w.group.Ordered || next != w.ID.Origin {
		return w.share(w.group).Ahead, nil
	}
	from, err := state.failbackAt, error(nil)
	if from == 0 { // the consumer was already paused
		from, err = w.held.Newest(ctx, w.group.Filter()...)
	}
	for _, d := range w.coord.logsOf(w.group) {
		if err == nil && d.IsOwn() && d.ID.Log == w.ID.Log && d.ID.Queue == w.ID.Queue {
			var last geo.Offset
			last, _, err = newest(ctx, d, w.group.Filter())
			return &group.Ahead{Origin: d.ID.Origin, Through: last, From: from}, err
		}
	}
	return nil, err
}
