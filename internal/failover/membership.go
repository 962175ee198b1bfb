package failover

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

const (
	// membershipInterval is the interval between checks for membership changes.
	membershipInterval = 500 * time.Millisecond
	// startupCheckTimeout is how long a starting node waits for reachable regions to say whether its region was
	// removed.
	startupCheckTimeout = 5 * time.Second
	startupPollInterval = 50 * time.Millisecond
	// restartTimeout is how long a node waits for its turn to restart.
	restartTimeout = 2 * time.Minute
	// restartSpacing is how long a restarted node may settle before the next node of its region restarts.
	restartSpacing = 10 * time.Second
)

// AwaitAnswer lets other regions report that this one was removed while it was down, before producers are admitted. It
// waits longer if gossip sees other regions.
func (c *Controller) AwaitAnswer(ctx context.Context) {
	defer c.updateGate()
	for len(c.Config.Sites()) > 1 {
		limit := logs.StartupWait
		if slices.ContainsFunc(c.Gossip.Nodes(), func(m gossip.Node) bool { return m.Region != c.Config.Region }) {
			limit = startupCheckTimeout
		}
		select {
		case <-c.Registry.Contacted():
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

// followMembership applies membership changes until ctx is cancelled, by restarting the node when it is its turn.
func (c *Controller) followMembership(ctx context.Context) {
	wasGone := false
	for sys.Tick(ctx, membershipInterval) {
		known, next := c.Registry.Now()
		if known[c.Config.Region].Gone {
			wasGone = true
			continue
		}
		if reflect.DeepEqual(next, c.Config) && !wasGone {
			c.reportApplied(ctx, known)
			continue
		}
		first, grows := c.Registry.First(c.Config.Regions)
		if !c.mayRestart(ctx, known, first, grows) {
			continue
		}
		if err := c.Registry.Enforce(first); err != nil {
			c.Log.Error("could not apply a membership change yet", "error", err)
		} else {
			c.Log.Info("an operator added or removed regions", "regions", next.Regions)
			c.Restart.Request()
			return
		}
	}
}

// reportApplied records the membership changes that the region has applied, once its logs are open. The next region
// then restarts.
func (c *Controller) reportApplied(ctx context.Context, known states.Memberships) {
	if c.Readiness.Unready() != nil {
		return
	}
	if c.Registry.Settled() {
		if err := c.Registry.Enforce(known); err != nil {
			c.Log.Warn("could not record the applied membership changes", "error", err)
		}
	}
	for _, membership := range known {
		record := MembershipRecord{Membership: membership, Applied: true}.Control()
		last, read := c.Records.Last(record.Key)
		var recorded MembershipRecord
		if last.Payload != "" && json.Unmarshal([]byte(last.Payload), &recorded) == nil && recorded.Applied && recorded.Number >= membership.Number || !read || !c.leads(ctx) {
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
		last, _ := c.Records.Last(record.Key)
		var recorded states.Decision
		if last.Payload != "" && json.Unmarshal([]byte(last.Payload), &recorded) != nil || recorded.Term >= s.Term {
			continue
		}
		c.Events.Record(record)
	}
}

// mayRestart reports whether it is this node's turn to restart. The voters must be settled first, because votes are
// read from control logs, and a removed region's log is not read afterwards. A node that adds regions still reads all
// logs, and may need the new ones to settle the voters.
func (c *Controller) mayRestart(ctx context.Context, known, first states.Memberships, grows bool) bool {
	waited, held := c.Registry.RestartWait()
	if held || !grows && !c.votersSettled(ctx) {
		return false
	}
	silent := c.Silent()
	turn := known.Next(c.Config.Sites(), func(r geo.Region) bool {
		return r != c.Config.Region && (c.Registry.HasApplied(r) || slices.Contains(silent, r))
	})
	return waited > restartTimeout || turn == c.Config.Region && firstOfRegion(c.Config, c.nodesOf(c.Config.Region), first, waited)
}

// firstOfRegion reports whether this node is next to restart in its region: all nodes are up, and those that sort
// before it have restarted with the changes and had time to catch up.
func firstOfRegion(cfg *configs.Config, nodes []gossip.Node, changes states.Memberships, waited time.Duration) bool {
	for _, node := range nodes {
		running := time.Since(node.Started)
		// A node may restart before this one learns of the changes. Older versions announce only their start time.
		restarted := node.Changes >= changes.Count() || running <= waited
		if node.Name < cfg.Node && (!restarted || running < restartSpacing) {
			return false
		}
	}
	return len(nodes) >= max(cfg.Broker.Brokers, len(cfg.Broker.Nodes))
}
