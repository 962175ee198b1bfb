package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
	"geomq/mirror/verify"
)

// AcceptGap handles an api.AcceptGapRequest. It refuses offsets that a reachable region has, or that have not been
// written yet.
func (mgr *Manager) AcceptGap(ctx context.Context, op api.AcceptGapRequest, report api.Report) (api.Outcome, error) {
	c, held, err := mgr.find(ctx, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	ranges, err := c.gapToAccept(ctx, held, op.Ranges)
	if err != nil {
		return api.Outcome{}, err
	}
	without, unreachable, err := c.checkGapIsLost(ctx, ranges)
	if err != nil {
		return api.Outcome{}, err
	}
	gaps, err := held.Gaps(ctx)
	if err != nil {
		return api.Outcome{}, err
	}
	for _, r := range ranges {
		gaps = gaps.Add(r)
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	verb := "continues"
	if s.Dry {
		verb = "would continue"
	}
	outcome := api.Outcome{Entries: ranges.Len(), Text: fmt.Sprintf("%s %s in %s without offsets %s, within 5 s: their messages are lost for this replica. %s",
		op.Log, verb, c.Region, ranges.List(), describeHolders(without, unreachable))}
	err = s.Do(ctx, "accept the offsets as lost", ranges.Len(), ranges.List(), func(ctx context.Context, _ func(uint64)) error {
		if err := held.SetGaps(ctx, gaps); err != nil {
			return err
		}
		c.Event(control.GapAccepted, fmt.Sprintf("offsets %s of %s are accepted as lost in %s%s", ranges.List(), op.Log, c.Region, lifecycle.Because(op.Reason)))
		return nil
	})
	return outcome, err
}

// gapToAccept returns the offsets to accept: those that the operation names, or else those that the link reports as missing.
// It fails unless the link is halted by missing offsets.
func (c *Copy) gapToAccept(ctx context.Context, held logs.Stored, named geo.Ranges) (geo.Ranges, error) {
	status, region := c.Link.Status(), c.Region
	absent := status.MissingOffsets()
	if len(absent) == 0 {
		return nil, fmt.Errorf("%w: the link of %s into %s is %s, and not halted by missing offsets: there is no gap to accept", api.ErrRefused, c.ID, region, status.State)
	}
	if len(named) == 0 {
		named = absent
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	if named[0].First <= extent.Last {
		return nil, fmt.Errorf("%w: %s has already reached offset %d in %s; a gap must start after that", api.ErrRefused, c.ID, extent.Last, region)
	}
	return named, nil
}

// checkGapIsLost queries all other regions for ranges, and refuses the operation if any has entries there. It returns the
// regions that are missing all of them and those that did not reply. An entry that the link found to be corrupt counts
// as missing.
func (c *Copy) checkGapIsLost(ctx context.Context, ranges geo.Ranges) (without, unreachable []geo.Region, err error) {
	unserved := geo.Ranges(nil)
	if status := c.Link.Status(); status.Cause == mirror.CauseGap {
		unserved = status.MissingOffsets()
	}
	end := geo.Offset(0)
	for _, region := range c.Regions() {
		if region == c.Region {
			continue
		}
		has, extent, err := c.has(ctx, region, geo.Minus(ranges, unserved))
		switch {
		case ctx.Err() != nil:
			return nil, nil, ctx.Err()
		case err != nil:
			unreachable = append(unreachable, region)
		case len(has) > 0:
			return nil, nil, fmt.Errorf("%w: region %s has entries of %s at offsets %s; let the link fetch them, or accept other offsets",
				api.ErrRefused, region, c.ID, has[:min(len(has), 5)].List())
		default:
			without, end = append(without, region), max(end, extent.Last)
		}
	}
	slices.Sort(without)
	slices.Sort(unreachable)
	if last := ranges[len(ranges)-1].Last; len(without) == 0 {
		return nil, nil, fmt.Errorf("%w: no other region reports whether it has offsets %s of %s: %s",
			api.ErrRefused, ranges.List(), c.ID, describeHolders(without, unreachable))
	} else if last > end {
		return nil, nil, fmt.Errorf("%w: %s ends at offset %d in %s; offset %d is not missing, it has not been written yet",
			api.ErrRefused, c.ID, end, geo.Names(without), last)
	}
	return without, unreachable, nil
}

func describeHolders(without, unreachable []geo.Region) string {
	var parts []string
	if len(without) > 0 {
		parts = append(parts, geo.Names(without)+" cannot serve them")
	}
	if len(unreachable) > 0 {
		parts = append(parts, geo.Names(unreachable)+" did not answer and may have them")
	}
	return strings.Join(parts, "; ")
}

// queryTimeout limits a query for the entries that one region has.
const queryTimeout = 20 * time.Second

// has returns the parts of ranges in which a region has entries.
func (c *Copy) has(ctx context.Context, region geo.Region, ranges geo.Ranges) (has geo.Ranges, extent geo.Extent, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	client, err := c.manager.Peers.Holder(ctx, region)
	if err != nil {
		return nil, extent, err
	}
	defer client.Close()
	holder := client.Holder(region)
	if extent, err = holder.Extent(ctx, c.ID); err != nil {
		return nil, extent, err
	}
	for _, r := range ranges {
		r = r.Intersect(extent.Range())
		if r.Len() == 0 {
			continue
		}
		step := uint64(geo.BlockSize)
		if r.Len() <= geo.BlockSize {
			step = 1
		}
		err := holder.Digests(ctx, c.ID, r, step, func(s verify.Stretch) error {
			if s.Entries > 0 {
				has = has.Add(s.Range)
			}
			return nil
		})
		if err != nil {
			return nil, extent, err
		}
	}
	return has, extent, nil
}
