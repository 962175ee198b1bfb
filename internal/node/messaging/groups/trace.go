package groups

import (
	"context"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups/deadletters"
)

// Trace returns the state of e in each group that consumes it, as known in this region.
func (c *Coordinator) Trace(ctx context.Context, e *api.TracedEntry) ([]api.TracedGroup, error) {
	log, err := geo.ParseCommitLog(e.Log)
	if err != nil {
		return nil, nil
	}
	all := c.positionsOf(log, e)
	if !slices.ContainsFunc(all, func(g api.TracedGroup) bool { return g.State == api.TracedDone }) {
		return all, nil
	}
	// A position does not tell a processed message from one that became a dead letter.
	failures, err := c.Dead.FailuresOf(ctx, log, e.Offset)
	for i, g := range all {
		definition, _ := c.lookupGroup(g.Name)
		ownPosition := definition != nil && definition.Scope == group.Everywhere
		all[i].DeadLettered = g.State == api.TracedDone && slices.ContainsFunc(failures, func(f deadletters.Failure) bool {
			return f.Group == g.Name && (!ownPosition || f.Region == g.Region)
		})
	}
	return all, err
}

// positionsOf returns the state of e according to the groups' positions.
func (c *Coordinator) positionsOf(log geo.CommitLog, e *api.TracedEntry) (all []api.TracedGroup) {
	definitions := c.Positions.Definitions()
	for _, g := range definitions {
		if g.Deleted || !g.Filter().Matches(e.Subject) {
			continue
		}
		regions := []geo.Region{log.Origin}
		if g.Scope == group.Everywhere {
			regions = c.Settings.Current().Regions
		}
		for _, region := range regions {
			part := g.PartOf(log, region)
			start := g.Start(part)
			share := c.Positions.Share(PositionKey{Group: g.Name, Part: part}, start, region)
			state := api.TracedOpen
			if e.Offset <= share.Began(start).Offset {
				state = api.TracedPassed
			} else if share.Done.Contains(e.Offset) {
				state = api.TracedDone
			}
			skipped := state == api.TracedDone && share.SkippedCopies.Contains(e.Offset) && !share.HasProcessed(e.Offset, e.Subject)
			all = append(all, api.TracedGroup{Name: g.Name, Region: share.Turn.Region, State: state, SkippedCopy: skipped})
		}
	}
	return all
}
