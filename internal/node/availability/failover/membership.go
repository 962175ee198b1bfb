package failover

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// membershipInterval is the interval between checks for membership changes.
	membershipInterval = 250 * time.Millisecond
	// startupCheckTimeout is how long a starting node waits for reachable regions to say whether its region was
	// removed.
	startupCheckTimeout = 5 * time.Second
	startupPollInterval = 50 * time.Millisecond
)

// AwaitAnswer lets other regions report that this one is drained or was removed, before producers are admitted. It
// waits longer if gossip sees other regions.
func (c *Controller) AwaitAnswer(ctx context.Context) {
	defer c.updateGate()
	for len(c.sites()) > 1 {
		limit := logs.StartupWait
		if slices.ContainsFunc(c.Gossip.Nodes(), func(m gossip.Node) bool { return m.Region != c.Config.Region }) {
			limit = startupCheckTimeout
		}
		select {
		case <-c.contacted:
			return
		case <-ctx.Done():
			return
		case <-time.After(startupPollInterval):
		}
		if time.Since(c.Started) >= limit {
			return
		}
	}
}

// followMembership applies membership changes until ctx is cancelled.
func (c *Controller) followMembership(ctx context.Context) {
	task := sys.Task{Name: "apply a membership change"}
	wasRemoved := false
	for sys.Tick(ctx, membershipInterval) {
		known := c.Registry.Changes()
		c.Gossip.SetChanges(known.Count())
		if known[c.Config.Region].Gone {
			wasRemoved = true
			task.Report(ctx, nil)
			continue
		}
		err := c.applyMembership(ctx, known)
		task.Report(ctx, err)
		if err != nil {
			continue
		}
		if wasRemoved { // the removal drained the region
			wasRemoved = false
			c.evaluator.abandon()
		}
		if len(known) > 0 && c.applied() && sameChanges(known, c.Registry.Changes()) {
			c.reportApplied(ctx, known)
		}
	}
}

// applyMembership puts the known changes in force. A removal waits until the voters have changed, because votes are read
// from control logs, and a removed region's log is not replicated afterwards. An addition does not wait, because the
// change of voters may need the new region's votes.
func (c *Controller) applyMembership(ctx context.Context, known states.Memberships) error {
	if c.Registry.AllInForce() {
		return nil
	}
	changes := known
	if !c.mayRemove(ctx) {
		changes = c.Registry.WithoutRemovalOf(c.regions())
	}
	changed, err := c.Registry.Enforce(changes)
	if !changed {
		return err
	}
	c.Settings.ApplyMembership()
	c.evaluator.tick()
	c.Log.Info("an operator added or removed regions", "regions", c.regions())
	return nil
}

// mayRemove reports whether the voters are the desired ones. A node that does not vote follows the one that does.
func (c *Controller) mayRemove(ctx context.Context) bool {
	if errors.Is(c.checkVoter(ctx), api.ErrElsewhere) {
		return c.Registry.HasApplied(c.Config.Region)
	}
	return c.votersSettled()
}

// applied reports whether this node runs with all known changes.
func (c *Controller) applied() bool {
	return c.Registry.AllInForce() && slices.Equal(c.Registry.With(c.Settings.Running()).Regions, c.regions()) && c.Settings.InEffect()
}

// reportApplied records that the region has applied the changes. Operations wait for these records.
func (c *Controller) reportApplied(ctx context.Context, known states.Memberships) {
	for _, membership := range known {
		record := MembershipRecord{Membership: membership, Applied: true}.Control()
		last, read := c.ControlLog.Last(record.Key)
		var recorded MembershipRecord
		decoded := last.Payload != "" && json.Unmarshal([]byte(last.Payload), &recorded) == nil
		reported := decoded && recorded.Applied && recorded.Number >= membership.Number
		if reported || !read || !c.leads(ctx) {
			continue
		}
		if membership.Gone {
			c.keepDecisions()
		}
		c.Events.Record(record)
	}
}

// keepDecisions copies the region states to the local control log. The original may be in a removed region's control
// log, which new regions will not read.
func (c *Controller) keepDecisions() {
	var decided states.Table
	c.evaluator.query(func(m *states.Machine) { decided = m.Decided() })
	for _, s := range decided {
		record := stateRecord(s)
		last, _ := c.ControlLog.Last(record.Key)
		var recorded states.Decision
		if last.Payload != "" {
			if err := json.Unmarshal([]byte(last.Payload), &recorded); err != nil {
				continue
			}
		}
		if recorded.Term >= s.Term {
			continue
		}
		c.Events.Record(record)
	}
}
