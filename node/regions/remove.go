package regions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/geo/states"
	"geomq/node/lifecycle"
	"geomq/node/logs"
	"geomq/node/steps"
)

// RemoveRegion implements admin.Operator.
func (o Operations) RemoveRegion(ctx context.Context, order admin.RemoveRegionOrder, report admin.Report) (admin.Outcome, error) {
	k := o.keeper
	may := o.may
	if order.Region == k.Config.Region {
		may = k.speaks // also to complete an interrupted removal
	}
	if err := may(ctx); err != nil {
		return admin.Outcome{}, err
	}
	defer k.Places.Hold()()
	now := k.Places.Of(order.Region)
	c := &change{Orders: o.Orders, steps: steps.New(report, order.DryRun), without: order.Without, place: states.Place{
		Region: order.Region, Number: now.Number + 1, Gone: true, Reason: order.Reason,
	}}
	var entries uint64
	var err error
	switch {
	case now.Gone: // complete an interrupted removal
		c.place = now
	case !slices.Contains(k.Config.Regions, order.Region):
		return admin.Outcome{}, admin.NoRegion(order.Region, k.Config.Regions)
	default:
		if err = c.behindLast(); err == nil {
			err = o.awaitSigns(ctx, report, k.Config.Parties()...)
		}
		if err == nil {
			err = c.keepsMajority()
		}
		if err == nil {
			entries, err = o.prepareRemoval(ctx, c, order)
		}
	}
	if err == nil {
		err = c.run(ctx)
	}
	if err != nil {
		return admin.Outcome{}, err
	}
	text := fmt.Sprintf("%s is no longer part of the deployment: stop its nodes. The replicas of its logs stay on the other regions' disks. Remove its name from the configuration files when you next change them", order.Region)
	if order.DryRun {
		text = fmt.Sprintf("%s would be removed from the deployment", order.Region)
	}
	return admin.Outcome{Entries: entries, Text: text}, nil
}

// prepareRemoval returns once the deployment no longer depends on the region, except for accepted losses.
func (o Operations) prepareRemoval(ctx context.Context, c *change, order admin.RemoveRegionOrder) (entries uint64, err error) {
	local := o.keeper.Config.Region
	op := lifecycle.Operation{Kind: lifecycle.RegionRemove, Region: order.Region, AcceptLoss: order.AcceptLoss, Without: order.Without}
	if order.Region == local {
		if err := o.check(order.Without...); err != nil {
			return 0, err
		}
		if err := o.othersHave(ctx, order.Without); err != nil {
			return 0, err
		}
		return o.vacate(ctx, c.steps, op, steps.Reasoned("it is being removed", order.Reason))
	}
	op.DisksLost = order.Lost
	for _, log := range o.keeper.Now().Logs {
		if len(log.Regions) > 1 && slices.Contains(log.Regions, order.Region) && !slices.Contains(log.Regions, local) {
			log.Regions = slices.DeleteFunc(slices.Clone(log.Regions), func(r geo.Region) bool { return r == order.Region })
			op.Remote = append(op.Remote, log)
		}
	}
	if err := c.giveUp(ctx, order); err != nil {
		return 0, err
	}
	if err := o.Features.Approve(ctx, c.steps, op); err != nil {
		return 0, err
	}
	if !slices.Contains(o.keeper.Silent(), order.Region) {
		return 0, fmt.Errorf("%w: %s is reachable again: repeat the command, so that it is drained first", admin.ErrRefused, order.Region)
	}
	return 0, nil
}

// vacate drains the local region before op discards its disks. Features are consulted before the drain, so that a
// refusal changes nothing, and again after it, when producers can no longer add anything.
func (o Operations) vacate(ctx context.Context, s steps.Steps, op lifecycle.Operation, reason string) (entries uint64, err error) {
	k := o.keeper
	if err := o.Features.Check(ctx, op); err != nil {
		return 0, err
	}
	if !k.Drained() || k.Decisions.Of(op.Region).State != states.Drained {
		out, err := o.Orders.DrainRegion(ctx, admin.DrainRegionOrder{Region: op.Region, Without: op.Without, Reason: reason, DryRun: s.Dry}, s.Report)
		if err != nil {
			return 0, err
		}
		entries = out.Entries
	}
	drained := k.Decisions.Of(op.Region)
	err = o.Features.Confirm(ctx, s, op)
	if errors.Is(err, admin.ErrRefused) { // not wrapped: a refusal promises that nothing has changed
		return 0, fmt.Errorf("%v. %s stays drained: repeat the command, or run geomq failback %[2]s", err, op.Region)
	}
	for _, log := range k.Logs() {
		if err == nil && log.ID == geo.ControlLog(op.Region) { // it has definitions, and a drain does not wait for it
			err = even(ctx, s, log, slices.Concat(op.Without, k.Config.Witnesses))
		}
	}
	if now := k.Decisions.Of(op.Region); err == nil && !s.Dry && (now.State != states.Drained || now.Term != drained.Term) {
		err = fmt.Errorf("%w: %s; repeat the command", errOvertaken, now) // producers may have written again
	}
	return entries, err
}

// prepareUnreachable checks that an unreachable region may be removed, and waits until all other regions have the
// longest copy of its logs.
func (c *change) giveUp(ctx context.Context, order admin.RemoveRegionOrder) error {
	k, region := c.keeper, c.place.Region
	now := k.Decisions.Of(region)
	switch {
	case !slices.Contains(k.Silent(), region):
		return fmt.Errorf("%w: %s is reachable: run the same command in %s, so that it hands its work over", admin.ErrRefused, region, region)
	case !now.State.Away():
		return fmt.Errorf("%w: %s; fail over to another region first: geomq failover --from %s", admin.ErrRefused, now, region)
	case now.State != states.Drained && !order.Lost:
		return fmt.Errorf("%w: %s is down, and its disks may have entries that no other region has: start it, and then remove it. If its disks are permanently lost, add --lost", admin.ErrRefused, region)
	}
	for _, d := range k.Logs() {
		if d.ID.Origin != region {
			continue
		}
		if err := even(ctx, c.steps, d, c.without); err != nil {
			return err
		}
	}
	return nil
}

// equalize waits until all regions, except those in without, have the longest copy of a log.
func even(ctx context.Context, s steps.Steps, d *logs.Log, without []geo.Region) error {
	look := func() (least, most geo.Offset, note string) {
		others := slices.DeleteFunc(d.OtherRegions(), func(r geo.Region) bool { return r == d.ID.Origin || slices.Contains(without, r) })
		told, silent := d.AskAll(ctx, others)
		if held, err := d.Lookup(ctx); err == nil {
			if own, err := held.Extent(ctx); err == nil {
				least, most = own.Last, own.Last
			}
		}
		local := least
		for _, s := range told {
			least, most = min(least, s.Extent.Last), max(most, s.Extent.Last)
		}
		note = waitsFor(slices.DeleteFunc(slices.Sorted(maps.Keys(told)), func(r geo.Region) bool { return told[r].Extent.Last == most }), nil)
		if local < most { // --without cannot exclude the local region
			note = "waiting for " + string(d.Region) + resumeHint
		}
		if len(silent) > 0 {
			least, note = 0, fmt.Sprintf("no response from %s: wait for it, or continue --without it", geo.Names(slices.Sorted(maps.Keys(silent))))
			most = max(most, 1)
		}
		return least, most, note
	}
	least, most, note := look()
	name := "replicate " + d.ID.Stream() + " to all regions"
	return s.Do(ctx, name, uint64(most-least), note, func(ctx context.Context, _ func(uint64)) error {
		for total := most - least; least < most; least, most, note = look() {
			s.Report(admin.Step{Name: name, State: admin.StepRunning, Done: uint64(total - min(total, most-least)), Total: uint64(total), Note: note})
			if !sleep.For(ctx, steps.Pause) {
				return context.Cause(ctx)
			}
		}
		return nil
	})
}
