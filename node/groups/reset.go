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
	"geomq/node/groups/positions"
	"geomq/node/logs"
	"geomq/node/steps"
)

// ResetGroup implements admin.GroupKeeper: the group begins a new life on what the order
// names, at another offset. Every region reads of it, and drops the old position.
func (o Orders) ResetGroup(ctx context.Context, order admin.ResetGroupOrder, report admin.Report) (admin.Outcome, error) {
	if err := o.Lead.Elsewhere(); err != nil {
		return admin.Outcome{}, err
	}
	known, err := o.named(order.Name)
	if err != nil {
		return admin.Outcome{}, err
	}
	if err := o.mayBeLike(known, order.Like); err != nil {
		return admin.Outcome{}, err
	}
	g := *known
	g.Starts = maps.Clone(known.Starts)
	if g.Starts == nil {
		g.Starts = map[group.Part]group.Start{}
	}
	var outcome admin.Outcome
	var moves []string
	for _, d := range o.Logs() {
		named := order.Log == d.ID.Stream() && o.consumes(d, known) != nil // retries are reset only by name
		if !named && (order.Log != "" || !serves(d, known)) {
			continue
		}
		if order.Now || order.Time != nil {
			if err := o.awaitReplica(ctx, d); err != nil {
				return admin.Outcome{}, err
			}
		}
		held, err := d.Lookup(ctx)
		if err != nil {
			return admin.Outcome{}, err
		}
		floor, end, err := o.resetTo(ctx, held, known, order)
		if err != nil {
			return admin.Outcome{}, err
		}
		for _, part := range parts(d, known, order.Region) {
			from := o.Positions.Share(positions.Key{Group: g.Name, Part: part}, known.Start(part), d.ID.Origin).Done
			g.Starts[part] = group.Start{Life: known.Revision + 1, Floor: floor, Again: end}
			again, skipped, err := moved(ctx, held, from, floor)
			if err != nil {
				return admin.Outcome{}, err
			}
			outcome.Entries += again
			move := fmt.Sprintf("%s goes from offset %d to %d", part, from.Floor()+1, floor+1)
			moves = append(moves, move)
			report(admin.Step{Name: move, State: admin.StepPlanned, Note: fmt.Sprintf("at most %d entries again, %d left out", again, skipped)})
		}
	}
	if len(moves) == 0 {
		return admin.Outcome{}, fmt.Errorf("%w: group %s does not work on that; see geomq group show %s", admin.ErrBadRequest, g.Name, g.Name)
	}
	outcome.Text = fmt.Sprintf("group %s: %s", g.Name, strings.Join(moves, "; "))
	if err := o.record(ctx, steps.New(report, order.DryRun), known, &g, outcome.Text); err != nil || order.DryRun {
		return outcome, err
	}
	for _, move := range moves {
		report(admin.Step{Name: move, State: admin.StepDone})
	}
	return outcome, nil
}

// moved counts the entries that a group gets again when it goes on behind floor, and those
// that it never gets; offsets without an entry are none.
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

// mayBeLike refuses a region whose position a group can't take over: where one region
// works at a time, all have the same.
func (o Orders) mayBeLike(g *group.Definition, region geo.Region) error {
	switch {
	case region == "":
		return nil
	case !slices.Contains(o.Config.Regions, region):
		return fmt.Errorf("%w: %s is no region, nor another place to go on at; see geomq group reset --help", admin.ErrBadRequest, region)
	case g.Scope == group.Once:
		return fmt.Errorf("%w: group %s has one position in all regions, so there is none of %s to go on at; name a time or an offset", admin.ErrBadRequest, g.Name, region)
	}
	return nil
}

// parts are those of a group's work on the log: in one region, or in all.
func parts(d *logs.Log, g *group.Definition, region geo.Region) []group.Part {
	var parts []group.Part
	for _, r := range d.Config.Regions {
		if region == "" || r == region || g.Scope == group.Once {
			parts = append(parts, g.PartOf(d.ID, r))
		}
	}
	return slices.Compact(parts)
}

// resetTo is the offset behind which a group goes on on a log, and the log's end.
func (o Orders) resetTo(ctx context.Context, held logs.Stored, g *group.Definition, order admin.ResetGroupOrder) (floor, end geo.Offset, err error) {
	extent, err := held.Extent(ctx)
	if err != nil {
		return 0, 0, err
	}
	floor, err = o.resetIn(ctx, held, extent, g, order)
	return floor, extent.Last, err
}

func (o Orders) resetIn(ctx context.Context, held logs.Stored, extent geo.Extent, g *group.Definition, order admin.ResetGroupOrder) (geo.Offset, error) {
	id := held.ID()
	switch {
	case order.Like != "":
		part := g.PartOf(id, order.Like)
		return o.Positions.Share(positions.Key{Group: g.Name, Part: part}, g.Start(part), id.Origin).Done.Floor(), nil
	case order.Time != nil:
		return logs.Before(ctx, held, extent, *order.Time)
	case order.Now:
		return extent.Last, nil
	case order.Offset > extent.Last+1:
		return 0, fmt.Errorf("%w: %s ends at %d in %s", admin.ErrRefused, id, extent.Last, o.Config.Region)
	case order.Offset > 0:
		return order.Offset - 1, nil
	}
	return extent.First - 1, nil
}
