package failover

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// change is an operation that adds or removes a region.
type change struct {
	ctrl       *Controller
	steps      lifecycle.Steps
	membership states.Membership
	without    []geo.Region // regions that need not have all entries of the removed one
}

// parties returns the reachable regions and witnesses that must apply the change.
func (c *change) parties() []geo.Region {
	silent := c.ctrl.Silent()
	return slices.DeleteFunc(c.ctrl.sites(), func(r geo.Region) bool {
		return r == c.membership.Region || slices.Contains(silent, r)
	})
}

// run records the change and waits until all reachable regions have applied it.
func (c *change) run(ctx context.Context) error {
	ctrl, verb := c.ctrl, "add "+string(c.membership.Region)
	if c.membership.Gone {
		verb = "remove " + string(c.membership.Region)
	}
	if err := c.awaitLast(ctx); err != nil {
		return err
	}
	err := c.steps.Do(ctx, verb, 0, "recorded in the control log", func(ctx context.Context, _ func(uint64)) error {
		if c.membership.By != "" {
			return nil // an interrupted operation has already recorded it
		}
		c.membership.By = ctrl.Config.Region
		c.membership.Since = time.Now().UTC()
		c.membership.Voters = ctrl.Registry.Parties()
		return c.write(ctx)
	})
	for _, party := range c.parties() {
		if err != nil {
			return err
		}
		name := "apply the change in " + string(party)
		err = c.steps.Do(ctx, name, 0, "", func(ctx context.Context, _ func(uint64)) error {
			return c.awaitApplied(ctx, party)
		})
		if err == nil && !c.steps.Dry && !ctrl.Registry.HasApplied(party) {
			c.steps.Report(api.Step{Name: name, State: api.StepDone, Note: "not yet: it is unreachable, and applies the change when it returns"})
		}
	}
	return err
}

// awaitApplied waits until a party has applied the change or is unreachable. It fails if that needs voters that have
// become unreachable.
func (c *change) awaitApplied(ctx context.Context, party geo.Region) error {
	var blocked error
	err := lifecycle.Until(ctx, func() bool {
		if c.ctrl.Registry.HasApplied(party) || slices.Contains(c.ctrl.Silent(), party) {
			return true
		}
		blocked = c.checkRemovalCanComplete()
		return blocked != nil
	})
	if err != nil {
		return err
	}
	return blocked
}

// checkRemovalCanComplete returns an error if a removal is recorded, but most of the old or of the new voters are
// unreachable.
func (c *change) checkRemovalCanComplete() error {
	if !c.membership.Gone || c.ctrl.votersSettled() {
		return nil
	}
	silent := c.ctrl.Silent()
	for _, voters := range [][]geo.Region{c.membership.Voters, c.ctrl.Registry.Parties()} {
		_, majority := reachableVoters(voters, silent)
		if len(voters) > 0 && !majority {
			return fmt.Errorf("the removal of %s is recorded, but takes effect only when a majority of the voters %s is reachable: bring them back, and repeat the command",
				c.membership.Region, geo.Names(voters))
		}
	}
	return nil
}

// reachableVoters returns the voters that are not silent, and reports whether they are a majority.
func reachableVoters(voters, silent []geo.Region) (reachable []geo.Region, majority bool) {
	reachable = slices.DeleteFunc(slices.Clone(voters), func(r geo.Region) bool { return slices.Contains(silent, r) })
	return reachable, len(reachable) > len(voters)/2
}

// awaitAdditions waits until this node runs with the regions that another node has just added.
func (c *Controller) awaitAdditions(ctx context.Context) error {
	if c.removed() != "" {
		return nil // it applies no changes
	}
	return lifecycle.Until(ctx, func() bool {
		running := c.sites()
		return !slices.ContainsFunc(c.Registry.Parties(), func(r geo.Region) bool { return !slices.Contains(running, r) })
	})
}

// awaitLast waits until earlier changes of the voters are complete. Two concurrent changes can split the voters until
// all of them are reachable.
func (c *change) awaitLast(ctx context.Context) error {
	if c.membership.By != "" || c.ctrl.votersSettled() {
		return nil
	}
	return c.steps.Do(ctx, "complete the previous change of voters", 0, "waiting for a majority", func(ctx context.Context, _ func(uint64)) error {
		return lifecycle.Until(ctx, func() bool { return c.ctrl.votersSettled() })
	})
}

// write blocks until the change is on disk and known locally.
func (c *change) write(ctx context.Context) error {
	ctrl, membership := c.ctrl, c.membership
	record := MembershipRecord{Membership: membership}.Control()
	event := control.Record{Kind: control.RegionChanged, Key: string(control.RegionChanged) + "/" + string(membership.Region), Text: lifecycle.WithReason(record.Text, membership.Reason)}
	for _, r := range []*control.Record{&record, &event} {
		r.Region = ctrl.Config.Region
		r.Node = ctrl.Config.Node
		r.At = membership.Since
		select {
		case <-ctrl.ControlLog.PutReliable(*r, nil):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return ctrl.Registry.Add(membership)
}

// keepsMajority returns an error unless a majority of the voters is reachable, both before and after the change.
func (c *change) keepsMajority() error {
	ctrl := c.ctrl
	silent, region := ctrl.Silent(), c.membership.Region
	before := ctrl.Registry.Parties()
	after := slices.DeleteFunc(slices.Clone(before), func(r geo.Region) bool { return r == region })
	if !c.membership.Gone {
		after = append(after, region)
	}
	if len(after) == 0 || !slices.ContainsFunc(after, func(r geo.Region) bool { return slices.Contains(ctrl.regions(), r) }) {
		return fmt.Errorf("%w: %s is the only region", api.ErrRefused, region)
	}
	for _, voters := range [][]geo.Region{before, after} {
		reachable, majority := reachableVoters(voters, silent)
		if majority {
			continue
		}
		text := fmt.Sprintf("of the voters %s only %s are reachable, which is no majority: bring others back first", geo.Names(voters), geo.Names(reachable))
		if slices.Contains(silent, region) {
			text += fmt.Sprintf("; %s itself may come back with an empty data directory, on any machine", region)
		}
		return fmt.Errorf("%w: %s", api.ErrRefused, text)
	}
	return nil
}
