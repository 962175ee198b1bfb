package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/lifecycle"
	"geomq/internal/logs"
)

// ResetGroup implements admin.GroupService. The selected parts start a new incarnation at another offset, and every region
// discards their old positions.
func (o Operations) ResetGroup(ctx context.Context, op admin.ResetGroupRequest, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.CheckLeader(); err != nil {
		return admin.Outcome{}, err
	}
	known, err := o.lookupGroupFor(ctx, op.Name)
	if err != nil {
		return admin.Outcome{}, err
	}
	if err := o.checkLike(known, op.Like); err != nil {
		return admin.Outcome{}, err
	}
	g := *known
	g.Starts = maps.Clone(known.Starts)
	if g.Starts == nil {
		g.Starts = map[group.Part]group.Start{}
	}
	var outcome admin.Outcome
	var moves []string
	for _, log := range o.Workers.Logs() {
		if !admin.TeamOf(ctx).UsesGroup(known.Name, log.ID.Log) {
			continue
		}
		named := op.Log == log.ID.Stream() && o.consumes(log, known) != nil // retries are reset only by name
		if !named && (op.Log != "" || !serves(log, known)) {
			continue
		}
		if op.Now || op.Time != nil {
			if err := o.awaitReplica(ctx, log); err != nil {
				return admin.Outcome{}, err
			}
		}
		held, err := log.Lookup(ctx)
		if err != nil {
			return admin.Outcome{}, err
		}
		floor, end, err := o.resetTo(ctx, held, known, op)
		if err != nil {
			return admin.Outcome{}, err
		}
		for _, part := range parts(log, known, op.Region) {
			from := o.Positions.Share(PositionKey{Group: g.Name, Part: part}, known.Start(part), log.ID.Origin).Done
			g.Starts[part] = group.Start{Life: known.Revision + 1, Floor: floor, Again: end}
			again, skipped, err := moved(ctx, held, from, floor)
			if err != nil {
				return admin.Outcome{}, err
			}
			outcome.Entries += again
			move := fmt.Sprintf("%s moves from offset %d to %d", part, from.Floor()+1, floor+1)
			moves = append(moves, move)
			report(admin.Step{Name: move, State: admin.StepPlanned, Note: fmt.Sprintf("at most %d messages redelivered, %d skipped", again, skipped)})
		}
	}
	if len(moves) == 0 {
		return admin.Outcome{}, fmt.Errorf("%w: group %s does not consume that log; see geomq group show %s", admin.ErrBadRequest, g.Name, g.Name)
	}
	outcome.Text = fmt.Sprintf("group %s: %s", g.Name, strings.Join(moves, "; "))
	if err := o.record(ctx, lifecycle.NewSteps(report, op.DryRun), known, &g, outcome.Text); err != nil || op.DryRun {
		return outcome, err
	}
	for _, move := range moves {
		report(admin.Step{Name: move, State: admin.StepDone})
	}
	return outcome, nil
}

// moved counts the messages that are redelivered and skipped when a group resumes after floor. Holes are not counted.
func moved(ctx context.Context, held logs.Stored, from group.Position, floor geo.Offset) (again, skipped uint64, err error) {
	last := from.Last()
	if last <= floor {
		left, err := held.Present(ctx, geo.Range{First: last + 1, Last: floor})
		return 0, left.Len(), err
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
	case !slices.Contains(o.Config.Regions, region):
		return fmt.Errorf("%w: %s is neither a region nor a position; see geomq group reset --help", admin.ErrBadRequest, region)
	case g.Scope == group.Once:
		return fmt.Errorf("%w: group %s has one position in all regions, so it cannot be reset to that of %s; specify a time or an offset", admin.ErrBadRequest, g.Name, region)
	}
	return nil
}

// parts returns a group's parts on the log, in one region or in all.
func parts(log *logs.Log, g *group.Definition, region geo.Region) []group.Part {
	var parts []group.Part
	for _, r := range log.Config.Regions {
		if region == "" || r == region || g.Scope == group.Once {
			parts = append(parts, g.PartOf(log.ID, r))
		}
	}
	return slices.Compact(parts)
}

// resetTo returns the offset after which the group resumes, and the log's last offset.
func (o Operations) resetTo(ctx context.Context, held logs.Stored, g *group.Definition, op admin.ResetGroupRequest) (floor, end geo.Offset, err error) {
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, 0, err
	}
	floor, err = o.resetIn(ctx, held, extent, g, op)
	return floor, extent.Last, err
}

func (o Operations) resetIn(ctx context.Context, held logs.Stored, extent geo.Extent, g *group.Definition, op admin.ResetGroupRequest) (geo.Offset, error) {
	id := held.ID()
	switch {
	case op.Like != "":
		part := g.PartOf(id, op.Like)
		return o.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), id.Origin).Done.Floor(), nil
	case op.Time != nil:
		return logs.Before(ctx, held, extent, *op.Time)
	case op.Now:
		return extent.Last, nil
	case op.Offset > extent.Last+1:
		return 0, fmt.Errorf("%w: %s ends at %d in %s", admin.ErrRefused, id, extent.Last, o.Config.Region)
	case op.Offset > 0:
		return op.Offset - 1, nil
	}
	return extent.First - 1, nil
}
