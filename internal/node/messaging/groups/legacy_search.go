package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/messaging/groups/legacy"
)

// roundSearch runs the searches of package legacy for one round.
type roundSearch struct {
	queries  map[*group.Definition]*legacy.Query // of the latest search
	began    time.Time
	complete bool
	took     time.Duration // by all searches of the round
}

// skip adds to p the messages that the group has completed in other logs, and reports whether it found any. ready is false if the
// search is not possible yet.
func (s *roundSearch) skip(ctx context.Context, w *logWorker, g *group.Definition, p *group.Progress) (found, ready bool, err error) {
	q := s.queries[g]
	if q == nil || q.Life != p.Life || w.arrivedSince(s.began) {
		q = newLegacyQuery(w.groupLog, g, p)
		if len(q.Processed) == 0 {
			return false, true, nil
		}
		if s.took > roundInterval { // member requests are handled first
			return false, false, nil
		}
		if err := s.run(ctx, w, g, q); err != nil {
			return false, false, err
		}
	}
	if !s.complete {
		w.Logger.Warn("the search for duplicates in other regions' logs timed out: a consumer group may process some messages again", "group", g.Name)
	}
	twice := geo.Minus(q.Found, geo.Ranges(p.Done))
	if len(twice) == 0 {
		return false, true, nil
	}
	p.Done = p.Done.Union(group.Position(twice))
	p.Repeats += twice.Len()
	w.skips.add(g.Name, twice.Len())
	return true, true, nil
}

// run searches for g. A search takes up to seconds, and a failover moves all groups at once, so it includes the others that are
// about to start here.
func (s *roundSearch) run(ctx context.Context, w *logWorker, g *group.Definition, own *legacy.Query) error {
	began := time.Now()
	queries := map[*group.Definition]*legacy.Query{g: own}
	for _, other := range w.on {
		// An ordered group must search after it has finished the earlier logs.
		if other == g || other.Scope != group.Once || other.Ordered || !w.consumers[other.Name].Paused {
			continue
		}
		if share := w.share(other); share.Turn.Region == w.Region {
			queries[other] = newLegacyQuery(w.groupLog, other, &share.Progress)
		}
	}
	table, _ := w.coord.Regions.States()
	complete, err := legacy.Search(ctx, w.held, slices.Collect(maps.Values(queries)), table)
	s.took += time.Since(began)
	if err != nil {
		return fmt.Errorf("search other regions' logs for duplicates: %w", err)
	}
	s.queries = queries
	s.began = began
	s.complete = complete
	return nil
}

// newLegacyQuery returns the query of a group whose progress on a log is p.
func newLegacyQuery(log *groupLog, g *group.Definition, p *group.Progress) *legacy.Query {
	replayed := group.UpTo(g.Start(g.PartOf(log.ID, log.Region)).Again)
	q := &legacy.Query{Life: p.Life, Topics: g.Filter(), Done: geo.Ranges(p.Done.Union(replayed)), Processed: map[geo.CommitLog]geo.Ranges{}}
	for _, id := range otherOrigins(log) {
		if completed := completedAfterStart(log.coord.Positions, g, id); len(completed) > 0 {
			q.Processed[id] = geo.Ranges(completed)
		}
	}
	return q
}

// completedAfterStart returns a group's position on a part, without the offsets before its start.
func completedAfterStart(positions *Positions, g *group.Definition, id geo.CommitLog) group.Position {
	share := positions.shareOf(g, id)
	return share.Done.Without(group.UpTo(share.Began(g.Start(share.Part)).Offset))
}
