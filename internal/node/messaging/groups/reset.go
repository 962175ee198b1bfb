package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// ResetGroup handles an api.ResetGroupRequest. The selected parts start a new incarnation at another offset, and every region
// discards their old positions.
func (o Operations) ResetGroup(ctx context.Context, op api.ResetGroupRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	known, err := o.lookupGroupFor(ctx, op.Name)
	if err != nil {
		return api.Outcome{}, err
	}
	if err := o.checkLike(known, op.Like); err != nil {
		return api.Outcome{}, err
	}
	g := *known
	g.Starts = maps.Clone(known.Starts)
	if g.Starts == nil {
		g.Starts = map[group.Part]group.Start{}
	}
	on := o.logsToReset(ctx, known, op)
	target, err := o.resetMoment(ctx, on, op)
	if err != nil {
		return api.Outcome{}, err
	}
	var outcome api.Outcome
	var moves []string
	life := known.Revision + 1
	for _, log := range on {
		held, extent, err := lifecycle.Lookup(ctx, log)
		if err != nil {
			return api.Outcome{}, err
		}
		floor, err := o.resetIn(log.ID, extent, known, op, target)
		if err != nil {
			return api.Outcome{}, err
		}
		// Origins and queues that this region does not know yet follow the reset, instead of an earlier start time.
		others := g.PartsOf(log.ID.Log, op.Region)
		if op.Log == "" && op.Like == "" && (target.Since != 0 || known.StartsByTime()) {
			g.Starts[others] = group.Start{Life: life, Since: target.Since}
		}
		for _, part := range parts(log, known, op.Region) {
			from := o.Positions.Share(PositionKey{Group: g.Name, Part: part}, known.Start(part), log.ID.Origin).Done
			g.Starts[part] = group.Start{Life: life, Floor: floor.Offset, Since: floor.Since, Again: extent.Last}
			again, skipped, err := moved(ctx, held, extent, from, floor.Offset)
			if err != nil {
				return api.Outcome{}, err
			}
			outcome.Entries += again
			move := fmt.Sprintf("%s moves from offset %d to %d", part, from.Floor()+1, floor.Offset+1)
			if !floor.Exact() {
				move += fmt.Sprintf(", and past any older messages that %s has yet to replicate", log.ID.Origin)
			}
			moves = append(moves, move)
			report(api.Step{Name: move, State: api.StepPlanned, Note: fmt.Sprintf("at most %d messages redelivered, %d skipped", again, skipped)})
		}
	}
	if len(moves) == 0 {
		return api.Outcome{}, fmt.Errorf("%w: group %s does not consume that log; see geomq group show %s", api.ErrBadRequest, g.Name, g.Name)
	}
	outcome.Text = fmt.Sprintf("group %s: %s", g.Name, strings.Join(moves, "; "))
	if err := o.record(ctx, lifecycle.NewSteps(report, op.DryRun), known, &g, outcome.Text); err != nil || op.DryRun {
		return outcome, err
	}
	for _, move := range moves {
		report(api.Step{Name: move, State: api.StepDone})
	}
	return outcome, nil
}

// logsToReset returns the CommitLogs that op selects.
func (o Operations) logsToReset(ctx context.Context, g *group.Definition, op api.ResetGroupRequest) (on []*logs.Log) {
	for _, log := range o.Workers.Logs() {
		named := op.Log == log.ID.Stream() && o.consumes(log, g) != nil // retries are reset only by name
		selected := named || (op.Log == "" && serves(log, g))
		if selected && api.TeamOf(ctx).UsesGroup(g.Name, log.ID.Log) {
			on = append(on, log)
		}
	}
	return on
}

// resetMoment returns the target of a reset to now or to a time, and otherwise the zero Moment.
func (o Operations) resetMoment(ctx context.Context, on []*logs.Log, op api.ResetGroupRequest) (geo.Moment, error) {
	switch {
	case op.Time != nil:
		for _, log := range on { // Start.Again must cover all messages that the group has processed
			if err := o.awaitReplica(ctx, log); err != nil {
				return geo.Moment{}, err
			}
		}
		return logs.At(ctx, on, o.Regions.Silent(), *op.Time, nil)
	case op.Now:
		return logs.Now(ctx, on, o.Regions.Silent()), nil
	}
	return geo.Moment{}, nil
}

// moved counts the messages that are redelivered and skipped when a group resumes after floor. Holes in the local copy,
// which has that extent, are not counted.
func moved(ctx context.Context, held logs.Stored, extent geo.Extent, from group.Position, floor geo.Offset) (again, skipped uint64, err error) {
	last := from.Last()
	unreplicated := geo.Range{First: max(last, extent.Last) + 1, Last: floor}.Len()
	if extent.Entries == 0 {
		return 0, unreplicated, nil
	}
	if last <= floor {
		left, err := held.Present(ctx, geo.Range{First: last + 1, Last: min(floor, extent.Last)})
		return 0, left.Len() + unreplicated, err
	}
	there, err := held.Present(ctx, geo.Range{First: floor + 1, Last: last})
	for _, r := range there {
		again += geo.Ranges(from).Intersect(r).Len()
	}
	return again, 0, err
}

// checkLike returns an error if the group cannot copy the position of region. A group with scope once has the same
// position everywhere.
func (o Operations) checkLike(g *group.Definition, region geo.Region) error {
	switch {
	case region == "":
		return nil
	case !slices.Contains(o.Settings.Current().Regions, region):
		return fmt.Errorf("%w: %s is neither a region nor a position; see geomq group reset --help", api.ErrBadRequest, region)
	case g.Scope == group.Once:
		return fmt.Errorf("%w: group %s has one position in all regions, so it cannot be reset to that of %s; specify a time or an offset", api.ErrBadRequest, g.Name, region)
	}
	return nil
}

// parts returns a group's parts on the log, in one region or in all.
func parts(log *logs.Log, g *group.Definition, region geo.Region) []group.Part {
	var parts []group.Part
	for _, r := range log.Regions() {
		if region == "" || r == region || g.Scope == group.Once {
			parts = append(parts, g.PartOf(log.ID, r))
		}
	}
	return slices.Compact(parts)
}

// resetIn returns the floor after which the group resumes in a CommitLog whose local copy has that extent.
func (o Operations) resetIn(id geo.CommitLog, extent geo.Extent, g *group.Definition, op api.ResetGroupRequest, target geo.Moment) (geo.Floor, error) {
	expired := max(extent.First, 1) - 1
	switch {
	case op.Like != "":
		part := g.PartOf(id, op.Like)
		share := o.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), id.Origin)
		return geo.Floor{Offset: share.Done.Floor(), Since: share.Began(g.Start(part)).Since}, nil
	case op.Time != nil || op.Now:
		floor := target.Floor(id.Stream())
		floor.Offset = max(floor.Offset, expired)
		return floor, nil
	case op.Offset > extent.Last+1:
		return geo.Floor{}, fmt.Errorf("%w: %s ends at %d in %s", api.ErrRefused, id, extent.Last, o.Config.Region)
	case op.Offset > 0:
		return geo.Floor{Offset: op.Offset - 1}, nil
	}
	return geo.Floor{Offset: expired}, nil
}
