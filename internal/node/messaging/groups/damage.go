package groups

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/node/service/logs"
)

// damageQueryTimeout limits the queries of one NoteDamage call.
const damageQueryTimeout = 5 * time.Second

// NoteDamage marks the groups that may have skipped offsets that were unreadable in this broker's copy of a log. A JetStream consumer
// skips such entries without a trace, and the time of the damage is unknown, so every group that has passed them with one is marked.
// If they are restored, groups whose topics they do not match are exempt.
func (c *Coordinator) NoteDamage(ctx context.Context, log *logs.Log, offsets geo.Ranges, restored bool) {
	ctx, cancel := context.WithTimeout(ctx, damageQueryTimeout)
	defer cancel()
	held, lookupErr := log.Lookup(ctx)
	definitions, _ := c.Positions.Definitions()
	for _, g := range definitions {
		if g = c.consumes(log, g); g == nil || g.Deleted {
			continue
		}
		part := g.PartOf(log.ID, log.Region)
		start, first := g.Start(part), log.ID.Origin
		if g.Scope == group.Everywhere {
			first = log.Region
		}
		s := c.Positions.Share(PositionKey{Group: g.Name, Part: part}, start, first)
		assigned := s.Turn.Region == log.Region
		if !assigned && s.Turn.Number == 0 {
			continue // the group has never read this region's copy
		}
		passed := geo.Range{First: s.Began(start).Offset + 1, Last: s.Done.Last()}
		if lookupErr == nil {
			passed.Last = passedUnchecked(ctx, held, g.Name, passed.Last, assigned)
		}
		skipped := offsets.Intersect(passed)
		if restored && lookupErr == nil {
			skipped = fromFirstMatch(held, g.Filter(), skipped)
		}
		if len(geo.Minus(skipped, s.Skipped)) == 0 {
			continue
		}
		s.Skipped = geo.Union(s.Skipped, skipped)
		c.Positions.AddProgress(s.PositionKey, s.Progress)
		if text := skipText(g, s); text != "" {
			log.Logger.Warn(text)
			log.Events.Record(control.Record{Kind: control.GroupSkipped, Key: log.Key(control.GroupSkipped) + "/" + g.Name, Log: log.ID.Stream(), Text: text})
		}
	}
}

// passedUnchecked returns the last offset that a JetStream consumer of a group may have passed. done is the last offset of the
// group's position.
func passedUnchecked(ctx context.Context, held logs.Stored, name string, done geo.Offset, assigned bool) geo.Offset {
	c, err := held.Consumer(ctx, name)
	switch {
	case err == nil:
		return c.Inherited
	case assigned && errors.Is(err, cursors.ErrImporting): // it may be ahead of the position
		return math.MaxInt64
	}
	return done
}

// fromFirstMatch trims each range to begin at its first entry that matches topics. A range that cannot be searched is kept.
func fromFirstMatch(held logs.Stored, topics geo.Topics, ranges geo.Ranges) (kept geo.Ranges) {
	for _, r := range ranges {
		found, _, err := held.Matching(topics, r, 1)
		if len(found) > 0 {
			r.First = found[0].First
		}
		if len(found) > 0 || err != nil {
			kept = append(kept, r)
		}
	}
	return kept
}

// unacceptedSkips returns the possibly skipped offsets that no operator has replayed or accepted yet.
func unacceptedSkips(g *group.Definition, s Share) geo.Ranges {
	start := g.Start(s.Part)
	if s.Life != start.Life {
		return nil
	}
	if start.AcceptedSkips == nil {
		return s.Skipped
	}
	return geo.Minus(s.Skipped, *start.AcceptedSkips)
}

// skipText describes a part's unaccepted skips and the command that replays them, or returns "".
func skipText(g *group.Definition, s Share) string {
	skipped := unacceptedSkips(g, s)
	if len(skipped) == 0 {
		return ""
	}
	// Earlier messages may be unacknowledged, and the reset must not skip them.
	from := min(skipped[0].First, s.Done.Floor()+1)
	return fmt.Sprintf("group %s may have skipped %s of %s in a damaged block file (%s); to deliver all messages from offset %d again: geomq group reset %s --to %d --log %s; if the group had processed them before the damage: geomq group accept-loss %s",
		g.Name, geo.Entries(skipped.Len()), s.Part, skipped.Offsets(), from, g.Name, from, strings.Replace(string(s.Part), "/", " --region ", 1), g.Name)
}
