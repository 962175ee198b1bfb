package groups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/node/groups/positions"
	"geomq/node/groups/repeats"
)

// Before a group's members get the entries of a log that was taken over, has come home, or
// grows again after its origin was lost, those whose message the group has finished in
// another origin's log count as done. What is only under way there is not finished.

// levelPatience is how long this region's copies of the other logs may take to come as
// far as what is known to be done there.
const levelPatience = 10 * time.Second

// leaveOut adds to p what the group has finished elsewhere and tells whether there was any.
// ready is false while that can't be told yet.
func (w *work) leaveOut(ctx context.Context, g *group.Definition, state *consumer, p *group.Progress) (found, ready bool, err error) {
	if g.Scope != group.Once {
		return false, true, nil
	}
	if w.searching > groupPause {
		return false, false, nil // the other groups' positions are reported first
	}
	if state.searched.IsZero() {
		state.searched = time.Now()
	}
	peers, level, err := w.peers(ctx, g)
	if err != nil || !level && time.Since(state.searched) < levelPatience {
		return false, false, err
	}
	state.searched = time.Time{}
	began := time.Now()
	twice, whole, err := repeats.Find(ctx, w.held, g.Filter(), peers, geo.Ranges(p.Done), g.Start(g.PartOf(w.ID, w.keeper.Config.Region)).Again)
	w.searching += time.Since(began)
	if err != nil {
		return false, false, fmt.Errorf("look for what is done in the logs of other regions: %w", err)
	}
	if !whole || !level {
		w.Logger.Warn("there was too little time to look for all that a consumer group has done in the logs of other regions: some of it may be worked on again", "group", g.Name)
	}
	if len(twice) == 0 {
		return false, true, nil
	}
	p.Done = p.Done.Union(group.Position(twice))
	p.Repeats += twice.Len()
	text := fmt.Sprintf("group %s leaves out %s of %s: it has worked on the same messages in the logs of other regions", g.Name, geo.Entries(twice.Len()), w.ID)
	w.Logger.Info(text, "first", twice[0].First, "last", twice[len(twice)-1].Last)
	w.Record(control.Record{
		Kind: control.GroupRepeats, Key: w.Key(control.GroupRepeats) + "/" + g.Name, Log: w.ID.Stream(), Text: text,
	})
	return true, true, nil
}

// peers are the other origins' logs with what the group has worked on there. level is false
// while this region lacks some of that.
func (w *work) peers(ctx context.Context, g *group.Definition) (peers []repeats.Peer, level bool, err error) {
	k := w.keeper
	level = true
	for _, d := range k.logsOf(g) {
		if d.ID.Log != w.ID.Log || d.ID.Origin == w.ID.Origin {
			continue
		}
		part := g.PartOf(d.ID, k.Config.Region)
		start := g.Start(part)
		known := k.Positions.Share(positions.Key{Group: g.Name, Part: part}, start, d.ID.Origin).Done
		worked := geo.Ranges(known).Intersect(geo.Range{First: start.Floor + 1, Last: known.Last()})
		if len(worked) == 0 {
			continue
		}
		held, err := d.Lookup(ctx)
		if errors.Is(err, broker.ErrNoLog) {
			level = false
			continue
		}
		var extent geo.Extent
		if err == nil {
			extent, err = held.Extent(ctx)
		}
		if err != nil {
			return nil, false, err
		}
		level = level && extent.Last >= known.Last()
		peers = append(peers, repeats.Peer{Held: held, Done: worked, Extent: extent})
	}
	return peers, level, nil
}
