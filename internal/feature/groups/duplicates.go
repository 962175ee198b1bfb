package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/mirror"
)

// After a failover or failback, or when the log of a down origin grows again, a group skips the messages that it has
// already acknowledged in another origin's log. Messages that are only in flight there are not skipped.

const (
	// catchUpTimeout limits the wait for the local replicas of other origins to reach the group's positions.
	catchUpTimeout = 10 * time.Second
	// downOriginTimeout replaces it if the origin is down. It gives a link time to find the messages in a third region.
	downOriginTimeout = 2 * time.Second
)

// roundSearch is the latest search for duplicates in the current round.
type roundSearch struct {
	queries  map[*group.Definition]*duplicateQuery
	began    time.Time
	complete bool
	took     time.Duration // by all searches of the round
}

// skipDuplicates adds to p the messages that the group has acknowledged in other logs, and reports whether it found
// any. ready is false if the search is not possible yet.
func (w *logWorker) skipDuplicates(ctx context.Context, g *group.Definition, state *consumer, p *group.Progress) (found, ready bool, err error) {
	if g.Scope != group.Once {
		return false, true, nil
	}
	if q := w.duplicates.queries[g]; q == nil || q.life != p.Life || w.arrivedSince(w.duplicates.began) {
		if len(w.duplicateQuery(g, *p).processed) == 0 {
			return false, true, nil
		}
		if ready, err := w.searchDuplicates(ctx, g, state, *p); !ready {
			return false, false, err
		}
	}
	state.searched = time.Time{}
	q := w.duplicates.queries[g]
	if !w.duplicates.complete {
		w.Logger.Warn("the search for duplicates in other regions' logs timed out: a consumer group may process some messages again", "group", g.Name)
	} else if len(q.missing) > 0 {
		w.Logger.Warn("a consumer group has processed messages that were not replicated here: it cannot skip their duplicates", "group", g.Name, "logs", q.missing)
	}
	twice := geo.Minus(q.found, geo.Ranges(p.Done))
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

// searchDuplicates searches for g, whose progress is p. A search takes up to seconds, and a failover moves all
// groups at once, so it includes the others that are about to start here.
func (w *logWorker) searchDuplicates(ctx context.Context, g *group.Definition, state *consumer, p group.Progress) (ready bool, err error) {
	if w.duplicates.took > roundInterval {
		return false, nil // member requests are handled first
	}
	began := time.Now()
	if state.searched.IsZero() {
		state.searched = began
	}
	own := w.duplicateQuery(g, p)
	queries := map[*group.Definition]*duplicateQuery{g: own}
	peers, err := w.peers(ctx, queries)
	if err != nil {
		return false, err
	}
	own.missing = own.missingIn(peers)
	if len(own.missing) > 0 { // wait for the local replicas, and longer if they can still catch up
		waited := time.Since(state.searched)
		if waited < downOriginTimeout {
			return false, nil
		}
		if waited < catchUpTimeout && slices.ContainsFunc(own.missing, w.mayGrow) {
			return false, nil
		}
	}
	for _, other := range w.on {
		// An ordered group must search after it has finished the earlier logs.
		if other == g || other.Scope != group.Once || other.Ordered || !w.consumers[other.Name].Paused {
			continue
		}
		if share := w.share(other); share.Turn.Region == w.Region {
			queries[other] = w.duplicateQuery(other, share.Progress)
		}
	}
	if peers, err = w.peers(ctx, queries); err != nil {
		return false, err
	}
	timedOut := len(own.missing) > 0 // then the other groups do not wait either
	for _, q := range queries {
		q.missing = q.missingIn(peers)
	}
	maps.DeleteFunc(queries, func(_ *group.Definition, q *duplicateQuery) bool { return q != own && len(q.missing) > 0 && !timedOut })
	table, _ := w.coord.Regions.States()
	complete, err := findDuplicates(ctx, w.held, peers, slices.Collect(maps.Values(queries)), recentSince(table, began))
	w.duplicates.took += time.Since(began)
	if err != nil {
		return false, fmt.Errorf("search other regions' logs for duplicates: %w", err)
	}
	w.duplicates.queries = queries
	w.duplicates.began = began
	w.duplicates.complete = complete
	return true, nil
}

// recentSince returns the time after which an entry needs no search in the wider windows, or zero if all entries do.
//
// During a drain, the unprocessed entries are those that arrived while the group was paused. The narrowest window covers
// every copy that was stored since. Reading the ten minutes before them would pause the members for another farTimeout.
// After a failure, however, a producer may have been retrying for that long.
func recentSince(table states.Table, now time.Time) time.Time {
	for _, decision := range table {
		switch decision.State {
		case states.Suspect, states.Down, states.Returning:
			return time.Time{}
		}
	}
	return now.Add(-windows[0])
}

// duplicateQuery returns the query of a group whose progress on this log is p.
func (w *logWorker) duplicateQuery(g *group.Definition, p group.Progress) *duplicateQuery {
	replayed := group.UpTo(g.Start(g.PartOf(w.ID, w.Region)).Again)
	q := &duplicateQuery{life: p.Life, topics: g.Filter(), done: geo.Ranges(p.Done.Union(replayed)), processed: map[geo.CommitLog]geo.Ranges{}}
	for _, log := range w.coord.logsOf(g) {
		if log.ID.Log != w.ID.Log || log.ID.Origin == w.ID.Origin {
			continue
		}
		part := g.PartOf(log.ID, w.Region)
		start := g.Start(part)
		share := w.coord.Positions.Share(PositionKey{Group: g.Name, Part: part}, start, log.ID.Origin)
		afterStart := geo.Range{First: share.Began(start).Offset + 1, Last: share.Done.Last()}
		if processed := geo.Ranges(share.Done).Intersect(afterStart); len(processed) > 0 {
			q.processed[log.ID] = processed
		}
	}
	return q
}

// missingIn returns the logs whose local copies lack messages that the group has processed.
func (q *duplicateQuery) missingIn(peers []duplicateSource) (missing []geo.CommitLog) {
	for id, processed := range q.processed {
		last := group.Position(processed).Last()
		if !slices.ContainsFunc(peers, func(p duplicateSource) bool { return p.Held.ID() == id && p.Extent.Last >= last }) {
			missing = append(missing, id)
		}
	}
	return missing
}

// mayGrow reports whether the local copy of a log can be expected to receive more entries.
func (w *logWorker) mayGrow(id geo.CommitLog) bool {
	log := w.coord.Workers.Find(id)
	noOrigin := log != nil && log.NoOrigin()
	if table, _ := w.coord.Regions.States(); !noOrigin && table.Of(id.Origin).State != states.Down {
		return true
	}
	if log == nil || log.Link == nil {
		return false
	}
	link := log.Link.Status()
	return link.State == mirror.StateStreaming && link.Head.Last > link.Applied
}

// peers returns the local replicas of the logs in which the groups have processed messages.
func (w *logWorker) peers(ctx context.Context, queries map[*group.Definition]*duplicateQuery) (peers []duplicateSource, err error) {
	for _, log := range w.coord.Workers.Logs() {
		var peer duplicateSource
		for _, q := range queries {
			peer.Done = geo.Union(peer.Done, q.processed[log.ID])
		}
		if len(peer.Done) == 0 {
			continue
		}
		if peer.Held, err = log.Lookup(ctx); errors.Is(err, broker.ErrNoLog) {
			continue
		}
		if err == nil {
			peer.Extent, err = peer.Held.Extent(ctx)
		}
		if err != nil {
			return nil, err
		}
		peers = append(peers, peer)
	}
	return peers, nil
}
