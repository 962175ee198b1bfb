package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// RemoveRegion handles an api.RemoveRegionRequest.
func (c *Controller) RemoveRegion(ctx context.Context, req api.RemoveRegionRequest, report api.Report) (api.Outcome, error) {
	may := c.checkMayPropose
	if req.Region == c.Config.Region {
		may = c.checkVoter // also to complete an interrupted removal
	}
	if err := may(ctx); err != nil {
		return api.Outcome{}, err
	}
	if err := c.awaitAdditions(ctx); err != nil {
		return api.Outcome{}, err
	}
	now := c.Registry.Of(req.Region)
	removal := &change{ctrl: c, steps: lifecycle.NewSteps(report, req.DryRun), without: req.Without, membership: states.Membership{
		Region: req.Region, Number: now.Number + 1, Gone: true, Reason: req.Reason,
	}}
	var entries uint64
	var err error
	switch {
	case now.Gone: // complete an interrupted removal
		removal.membership = now
	case !slices.Contains(c.regions(), req.Region):
		return api.Outcome{}, api.NoRegion(req.Region, c.regions())
	default:
		err = c.awaitReachability(ctx, report, c.sites()...)
		if err == nil {
			err = removal.keepsMajority()
		}
		if err == nil {
			entries, err = c.prepareRemoval(ctx, removal, req)
		}
	}
	if err == nil {
		err = removal.run(ctx)
	}
	if err != nil {
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("%s is no longer part of the deployment: stop its nodes. Its messages stay readable in the other regions until retention removes them. Remove its name from the configuration files when you next change them", req.Region)
	if req.DryRun {
		text = fmt.Sprintf("%s would be removed from the deployment", req.Region)
	}
	return api.Outcome{Entries: entries, Text: text}, nil
}

// prepareRemoval returns once the deployment no longer depends on the region, except for accepted losses.
func (c *Controller) prepareRemoval(ctx context.Context, removal *change, req api.RemoveRegionRequest) (entries uint64, err error) {
	local := c.Config.Region
	op := lifecycle.Operation{Kind: lifecycle.RegionRemove, Region: req.Region, AcceptLoss: req.AcceptLoss, Without: req.Without}
	if req.Region == local {
		if err := c.checkRegions(req.Without...); err != nil {
			return 0, err
		}
		if err := c.checkReplicated(ctx, req.Without); err != nil {
			return 0, err
		}
		return c.vacate(ctx, removal.steps, op, lifecycle.WithReason("it is being removed", req.Reason))
	}
	op.DisksLost = req.Lost
	for _, log := range c.Settings.Current().Logs {
		if len(log.Regions) > 1 && slices.Contains(log.Regions, req.Region) && !slices.Contains(log.Regions, local) {
			log.Regions = slices.DeleteFunc(slices.Clone(log.Regions), func(r geo.Region) bool { return r == req.Region })
			op.Remote = append(op.Remote, log)
		}
	}
	if err := removal.prepareUnreachable(ctx, req); err != nil {
		return 0, err
	}
	if err := c.Features.Approve(ctx, removal.steps, op); err != nil {
		return 0, err
	}
	if !slices.Contains(c.Silent(), req.Region) {
		return 0, fmt.Errorf("%w: %s is reachable again: repeat the command, so that it is drained first", api.ErrRefused, req.Region)
	}
	return 0, nil
}

// vacate drains the local region before op discards its disks. Features are consulted before the drain, so that a
// refusal changes nothing, and again after it, when producers can no longer add anything.
func (c *Controller) vacate(ctx context.Context, s lifecycle.Steps, op lifecycle.Operation, reason string) (entries uint64, err error) {
	if err := c.Features.Check(ctx, op); err != nil {
		return 0, err
	}
	if !c.Drained() || c.Decisions.Of(op.Region).State != states.Drained {
		req := api.DrainRegionRequest{Region: op.Region, Without: op.Without, Reason: reason, DryRun: s.Dry}
		d := &drain{ctrl: c, req: req, steps: s, discardsDisks: true}
		out, err := d.execute(ctx)
		if err != nil {
			return 0, err
		}
		entries = out.Entries
	}
	drained := c.Decisions.Of(op.Region)
	err = c.Features.Confirm(ctx, s, op)
	if errors.Is(err, api.ErrRefused) { // not wrapped: a refusal promises that nothing has changed
		return 0, fmt.Errorf("%v. %s stays drained: repeat the command, or run geomq failback %[2]s", err, op.Region)
	}
	for _, log := range c.Workers.Logs() {
		if err == nil && log.ID == geo.ControlLog(op.Region) { // it has definitions, and a drain does not wait for it
			err = equalize(ctx, s, log, slices.Concat(op.Without, c.Config.Witnesses))
		}
	}
	if now := c.Decisions.Of(op.Region); err == nil && !s.Dry && (now.State != states.Drained || now.Term != drained.Term) {
		err = fmt.Errorf("%w: %s; repeat the command", errSuperseded, now) // producers may have written again
	}
	return entries, err
}

// prepareUnreachable checks that an unreachable region may be removed, and waits until all other regions have the
// longest copy of its logs.
func (c *change) prepareUnreachable(ctx context.Context, req api.RemoveRegionRequest) error {
	ctrl, region := c.ctrl, c.membership.Region
	now := ctrl.Decisions.Of(region)
	switch {
	case !slices.Contains(ctrl.Silent(), region):
		return fmt.Errorf("%w: %s is reachable: run the same command in %s, so that it hands its work over", api.ErrRefused, region, region)
	case !now.State.Away():
		return fmt.Errorf("%w: %s; fail over to another region first: geomq failover --from %s", api.ErrRefused, now, region)
	case now.State != states.Drained && !req.Lost:
		return fmt.Errorf("%w: %s is down, and its disks may have entries that no other region has: start it, and then remove it. If its disks are permanently lost, add --lost", api.ErrRefused, region)
	}
	for _, log := range ctrl.Workers.Logs() {
		if log.ID.Origin != region {
			continue
		}
		if err := equalize(ctx, c.steps, log, c.without); err != nil {
			return err
		}
	}
	return nil
}

// equalize waits until all regions, except those in without, have the longest copy of a log.
func equalize(ctx context.Context, s lifecycle.Steps, log *logs.Log, without []geo.Region) error {
	look := func() (shortest, longest geo.Offset, note string) {
		others := slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return r == log.ID.Origin || slices.Contains(without, r) })
		replies, silent := log.QueryAll(ctx, others)
		if held, err := log.Lookup(ctx); err == nil {
			if own, err := held.Extent(ctx); err == nil {
				shortest, longest = own.Last, own.Last
			}
		}
		local := shortest
		for _, s := range replies {
			shortest, longest = min(shortest, s.Extent.Last), max(longest, s.Extent.Last)
		}
		note = waitsFor(slices.DeleteFunc(slices.Sorted(maps.Keys(replies)), func(r geo.Region) bool { return replies[r].Extent.Last == longest }), nil)
		if local < longest { // --without cannot exclude the local region
			note = "waiting for " + string(log.Region) + resumeHint
		}
		if len(silent) > 0 {
			shortest, note = 0, fmt.Sprintf("no response from %s: wait for it, or continue --without it", geo.Names(slices.Sorted(maps.Keys(silent))))
			longest = max(longest, 1)
		}
		return shortest, longest, note
	}
	shortest, longest, note := look()
	name := "replicate " + log.ID.Stream() + " to all regions"
	return s.Do(ctx, name, uint64(longest-shortest), note, func(ctx context.Context, _ func(uint64)) error {
		for total := longest - shortest; shortest < longest; shortest, longest, note = look() {
			s.Report(api.Step{Name: name, State: api.StepRunning, Done: uint64(total - min(total, longest-shortest)), Total: uint64(total), Note: note})
			if !sys.Sleep(ctx, lifecycle.PollInterval) {
				return context.Cause(ctx)
			}
		}
		return nil
	})
}
