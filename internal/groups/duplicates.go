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
)

// After a failover or failback, or when the log of a down origin grows again, a group skips the messages that it has
// already acknowledged in another origin's log. Messages that are only in flight there are not skipped.

// catchUpTimeout limits the wait for the local replicas of other origins to reach the group's positions.
const catchUpTimeout = 10 * time.Second

// skipDuplicates adds to p the messages that the group has acknowledged in other logs, and reports whether it found
// any. ready is false if the search is not possible yet.
func (w *logWorker) skipDuplicates(ctx context.Context, g *group.Definition, state *consumer, p *group.Progress) (found, ready bool, err error) {
	if g.Scope != group.Once {
		return false, true, nil
	}
	if w.searching > roundInterval {
		return false, false, nil // the other groups' positions are reported first
	}
	if state.searched.IsZero() {
		state.searched = time.Now()
	}
	peers, caughtUp, err := w.peers(ctx, g)
	if err != nil || !caughtUp && time.Since(state.searched) < catchUpTimeout {
		return false, false, err
	}
	state.searched = time.Time{}
	began := time.Now()
	twice, complete, err := findDuplicates(ctx, w.held, g.Filter(), peers, geo.Ranges(p.Done), g.Start(g.PartOf(w.ID, w.coord.Config.Region)).Again)
	w.searching += time.Since(began)
	if err != nil {
		return false, false, fmt.Errorf("search other regions' logs for duplicates: %w", err)
	}
	if !complete || !caughtUp {
		w.Logger.Warn("the search for duplicates in other regions' logs timed out: a consumer group may process some messages again", "group", g.Name)
	}
	if len(twice) == 0 {
		return false, true, nil
	}
	p.Done = p.Done.Union(group.Position(twice))
	p.Repeats += twice.Len()
	text := fmt.Sprintf("group %s skips %s of %s: it has processed the same messages in the logs of other regions", g.Name, geo.Entries(twice.Len()), w.ID)
	w.Logger.Info(text, "first", twice[0].First, "last", twice[len(twice)-1].Last)
	w.Events.Record(control.Record{
		Kind: control.GroupRepeats, Key: w.Key(control.GroupRepeats) + "/" + g.Name, Log: w.ID.Stream(), Text: text,
	})
	return true, true, nil
}

// peers returns the other origins' logs and the offsets processed there. caughtUp is false while a local replica lacks
// some of them.
func (w *logWorker) peers(ctx context.Context, g *group.Definition) (peers []duplicateSource, caughtUp bool, err error) {
	coord := w.coord
	caughtUp = true
	for _, log := range coord.logsOf(g) {
		if log.ID.Log != w.ID.Log || log.ID.Origin == w.ID.Origin {
			continue
		}
		part := g.PartOf(log.ID, coord.Config.Region)
		start := g.Start(part)
		known := coord.Positions.Share(PositionKey{Group: g.Name, Part: part}, start, log.ID.Origin).Done
		processed := geo.Ranges(known).Intersect(geo.Range{First: start.Floor + 1, Last: known.Last()})
		if len(processed) == 0 {
			continue
		}
		held, err := log.Lookup(ctx)
		if errors.Is(err, broker.ErrNoLog) {
			caughtUp = false
			continue
		}
		var extent geo.Extent
		if err == nil {
			extent, err = held.Extent(ctx)
		}
		if err != nil {
			return nil, false, err
		}
		caughtUp = caughtUp && extent.Last >= known.Last()
		peers = append(peers, duplicateSource{Held: held, Done: processed, Extent: extent})
	}
	return peers, caughtUp, nil
}
