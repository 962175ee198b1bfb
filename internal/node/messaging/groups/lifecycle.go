package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

var _ lifecycle.Definer = (*Coordinator)(nil)

// Name implements lifecycle.Feature.
func (c *Coordinator) Name() string { return "groups" }

// RecordKind implements lifecycle.Definer.
func (c *Coordinator) RecordKind() control.Kind { return control.GroupDefined }

// Supersedes implements lifecycle.Definer.
func (c *Coordinator) Supersedes(a, b control.Record) bool { return supersedes(a, b) }

// supersedes reports whether a holds a newer definition than b.
func supersedes(a, b control.Record) bool {
	next, err := group.Decode([]byte(a.Payload))
	if err != nil {
		return false
	}
	last, err := group.Decode([]byte(b.Payload))
	return err == nil && next.Newer(last)
}

// Recovery implements lifecycle.Feature.
func (c *Coordinator) Recovery(log *logs.Log) string {
	if !slices.ContainsFunc(c.existing(), func(g *group.Definition) bool { return serves(log, g) }) {
		return ""
	}
	return "consumers are recreated at the groups' synced positions; messages in flight are delivered again"
}

// existing returns the groups that an operation has to consider. A reader's ephemeral group must not hold up an operator.
func (c *Coordinator) existing() []*group.Definition {
	all := c.Positions.Definitions()
	return slices.DeleteFunc(slices.Clone(all), func(g *group.Definition) bool { return g.Deleted || g.Ephemeral() })
}

// Assess implements lifecycle.Feature.
func (c *Coordinator) Assess(ctx context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	paused := map[group.Scope][]string{}
	for _, g := range c.existing() {
		covered := slices.DeleteFunc(c.logsOf(g), func(log *logs.Log) bool { return !op.Covers(log.ID) })
		switch {
		case op.Abandons() || op.Stream != nil:
			all = append(all, c.remoteBacklog(op, g)...)
			for _, log := range c.Workers.Logs() {
				consumer := g
				retry := c.Dead.Logs.Retries(&log.Config, g)
				abandonsSource := op.Abandons() && op.Covers(sourceOf(log.ID))
				if retry != nil && (op.Covers(log.ID) || abandonsSource) {
					consumer = retry
				} else if !slices.Contains(covered, log) {
					continue
				}
				found, err := c.backlog(ctx, op, consumer, log)
				if err != nil {
					return all, fmt.Errorf("read the backlog of group %s in %s: %w", g.Name, log.ID, err)
				}
				all = append(all, found...)
			}
		case op.Kind == lifecycle.RegionAdd && g.Scope == group.Everywhere && g.StartsByTime():
			all = append(all, lifecycle.Noticef("group %s also runs in %s, starting at the time that was given when it was created or reset", g.Name, op.Region))
		case op.Kind == lifecycle.RegionAdd && g.Scope == group.Everywhere:
			all = append(all, lifecycle.Noticef("group %s also runs in %s, starting at the oldest entry", g.Name, op.Region))
		case len(covered) == 0:
		case op.Kind == lifecycle.LogQueues && g.Ordered:
			all = append(all, lifecycle.Noticef("warning: keys move between queues, so the ordered group %s may process new messages before its backlog: stop producers until geomq group show %[1]s has nothing left", g.Name))
		case op.Kind == lifecycle.LinkPause:
			paused[g.Scope] = append(paused[g.Scope], g.Name)
		}
	}
	for _, scope := range slices.Sorted(maps.Keys(paused)) {
		notice := lifecycle.Noticef("members of %s in %s receive no new messages of %s", api.JoinNames(paused[scope]), c.Config.Region, op.Region)
		if scope == group.Once {
			notice.Text += "; the work moves if another region has members"
		}
		all = append(all, notice)
	}
	return all, nil
}

func sourceOf(dead geo.CommitLog) geo.CommitLog {
	dead.Log = deadletters.Source(dead.Log)
	return dead
}

// backlog returns a consequence if g has yet to process entries of log that op abandons or deletes.
func (c *Coordinator) backlog(ctx context.Context, op lifecycle.Operation, g *group.Definition, log *logs.Log) ([]lifecycle.Consequence, error) {
	regions := []geo.Region{log.ID.Origin}
	if g.Scope == group.Everywhere {
		regions = slices.DeleteFunc(slices.Clone(log.ConsumerRegions()), func(r geo.Region) bool {
			abandoned := op.Abandons() && r == op.Region
			return abandoned || slices.Contains(op.Without, r)
		})
	}
	for _, region := range regions {
		part := g.PartOf(log.ID, region)
		share := c.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), region)
		// Share.Left may be several seconds old, so zero does not prove that the group has finished.
		first, err := firstUnprocessed(ctx, op, g, log, share)
		switch {
		case err != nil:
			return nil, err
		case first > 0 && op.Abandons():
			return []lifecycle.Consequence{unfinished(g, log.ID, max(share.Lag, 1))}, nil
		case first > 0:
			return []lifecycle.Consequence{lifecycle.Noticef("warning: group %s has not processed all of these entries and will skip them, the first at offset %d", g.Name, first)}, nil
		}
	}
	return nil, nil
}

// firstUnprocessed returns the lowest offset affected by op that g has yet to process, or 0.
func firstUnprocessed(ctx context.Context, op lifecycle.Operation, g *group.Definition, log *logs.Log, share Share) (geo.Offset, error) {
	held, extent, err := lifecycle.Lookup(ctx, log)
	if err != nil || extent.Entries == 0 {
		return 0, err
	}
	affected := geo.Ranges{extent.Range()}
	if op.Stream != nil {
		affected = op.Offsets
	}
	for _, r := range affected.Intersect(geo.Range{First: share.Done.Floor() + 1, Last: extent.Last}) {
		for e, err := range logs.Entries(ctx, held, r) {
			if err != nil {
				return 0, err
			}
			if !share.Done.Contains(e.Offset) && g.Filter().Matches(string(e.Subject)) {
				return e.Offset, nil
			}
		}
	}
	return 0, nil
}

// remoteBacklog relies on the counts of other regions for the logs that have no replica here.
func (c *Coordinator) remoteBacklog(op lifecycle.Operation, g *group.Definition) (all []lifecycle.Consequence) {
	for _, share := range c.shares(g.Name) {
		stream, region, _ := strings.Cut(string(share.Part), "/")
		id, err := geo.ParseCommitLog(stream)
		remote := slices.ContainsFunc(op.Remote, func(log configs.Log) bool { return log.Name == id.Log || log.Name == sourceOf(id).Log })
		if err == nil && remote && op.Covers(id) && geo.Region(region) != op.Region && (share.Lag > 0 || !share.Current) {
			all = append(all, unfinished(g, id, max(share.Lag, 1)))
		}
	}
	return all
}

func unfinished(g *group.Definition, id geo.CommitLog, left uint64) lifecycle.Consequence {
	return lifecycle.Consequence{
		Severity: lifecycle.Pending,
		Text:     fmt.Sprintf("%s has about %s of %s left", g.Name, geo.Entries(left), id),
		Remedy:   "to skip them: " + skipCommand(g, id),
	}
}

func skipCommand(g *group.Definition, id geo.CommitLog) string {
	return fmt.Sprintf("geomq group reset %s --log %s --to now", g.Name, id)
}
