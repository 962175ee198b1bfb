package groups

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Needs returns the messages of a log that durable groups have not processed, and its open dead letters.
func (c *Coordinator) Needs(ctx context.Context, log *logs.Log, due geo.Range) ([]logs.Need, error) {
	needs, err := c.Dead.Needs(ctx, log, due)
	if err != nil {
		return nil, err
	}
	isDone := func(need logs.Need) bool { return need.Done.Covers(due) }
	return append(needs, slices.DeleteFunc(c.Backlogs(log), isDone)...), nil
}

// Backlogs returns what each durable group has yet to process of a log, in the order of their names. With the scope everywhere, there is
// one for each region.
func (c *Coordinator) Backlogs(log *logs.Log) (needs []logs.Need) {
	for _, g := range c.Positions.Definitions() {
		if g.Deleted || g.Ephemeral() || c.consumes(log, g) == nil {
			continue
		}
		regions := []geo.Region{log.ID.Origin}
		if g.Scope == group.Everywhere {
			regions = log.ConsumerRegions()
		}
		for _, region := range regions {
			needs = append(needs, c.needOf(g, log, region))
		}
	}
	return needs
}

// Definition returns the named definition, or nil.
func (c *Coordinator) Definition(name string) *group.Definition { return c.Positions.Definition(name) }

// needOf returns the messages of a log that a group has yet to process. The region matters only with the scope everywhere.
func (c *Coordinator) needOf(g *group.Definition, log *logs.Log, region geo.Region) logs.Need {
	part := g.PartOf(log.ID, region)
	share := c.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), region)
	need := logs.Need{
		By: api.WaitsForGroup, Name: g.Name, Topics: g.Filter(), Done: geo.Ranges(share.Done),
		Release: fmt.Sprintf("start its members, or skip its backlog with geomq group reset %s --to now, or: geomq group delete %[1]s", g.Name),
	}
	if g.Scope == group.Everywhere {
		need.In = region
	}
	if source, isDeadLetters := log.ID.Log.CutDeadLetter(); isDeadLetters && !serves(log, g) {
		need.Topics = g.Retry(source, region).Filter()
	}
	return need
}
