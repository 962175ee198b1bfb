package failover

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"time"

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
func (k *Controller) AwaitAnswer(ctx context.Context) {
	defer k.updateGate()
	for len(k.Config.Sites()) > 1 {
		limit := logs.StartupWait
		if slices.ContainsFunc(k.Gossip.Nodes(), func(m gossip.Node) bool { return m.Region != k.Config.Region }) {
			limit = startupCheckTimeout
		}
		select {
		case <-k.Places.Contacted():
			return
		case <-ctx.Done():
			return
		case <-time.After(startupPollInterval):
		}
		if time.Since(k.Started) >= limit {
			return
		}
	}
}

// followMembership applies membership changes until ctx is cancelled, by restarting the node when it is its turn.
func (k *Controller) followMembership(ctx context.Context) {
	wasGone := false
	for sys.Sleep(ctx, membershipInterval) {
		known, next := k.Places.Now()
		if known[k.Config.Region].Gone {
			wasGone = true
			continue
		}
		if reflect.DeepEqual(next, k.Config) && !wasGone {
			k.reportApplied(ctx, known)
			continue
		}
		first, grows := k.Places.First(k.Config.Regions)
		if !k.mayRestart(ctx, known, grows) {
			continue
		}
		if err := k.Places.Enforce(first); err != nil {
			k.Log.Error("could not apply a membership change yet", "error", err)
		} else {
			k.Log.Info("an operator added or removed regions", "regions", next.Regions)
			k.Restart.Request()
			return
		}
	}
}

// reportApplied records the membership changes that the region has applied, once its logs are open. The next region
// then restarts.
func (k *Controller) reportApplied(ctx context.Context, known states.Memberships) {
	if k.Readiness.Unready() != nil {
		return
	}
	if k.Places.Settled() {
		if err := k.Places.Enforce(known); err != nil {
			k.Log.Warn("could not record the applied membership changes", "error", err)
		}
	}
	for _, place := range known {
		record := MembershipRecord{Membership: place, Applied: true}.Control()
		last, read := k.Records.Last(record.Key)
		var recorded MembershipRecord
		if last.Payload != "" && json.Unmarshal([]byte(last.Payload), &recorded) == nil && recorded.Applied && recorded.Number >= place.Number || !read || !k.leads(ctx) {
			continue
		}
		if place.Gone {
			k.keepDecisions()
		}
		k.Events.Record(record)
	}
}

// keepDecisions copies the region states to the local control log. The original may be in a removed region's control
// log, which new regions will not read.
func (k *Controller) keepDecisions() {
	var decided states.Table
	k.evaluator.query(func(m *states.Machine) { decided = m.Decided() })
	for _, s := range decided {
		record := stateRecord(s)
		last, _ := k.Records.Last(record.Key)
		var recorded states.Decision
		if last.Payload != "" && json.Unmarshal([]byte(last.Payload), &recorded) != nil || recorded.Term >= s.Term {
			continue
		}
		k.Events.Record(record)
	}
}

// mayRestart reports whether it is this node's turn to restart. The voters must be settled first, because votes are
// read from control logs, and a removed region's log is not read afterwards. A node that adds regions still reads all
// logs, and may need the new ones to settle the voters.
func (k *Controller) mayRestart(ctx context.Context, known states.Memberships, grows bool) bool {
	waited, held := k.Places.Waits()
	if held || !grows && !k.votersSettled(ctx) {
		return false
	}
	silent := k.Silent()
	turn := known.Next(k.Config.Sites(), func(r geo.Region) bool {
		return r != k.Config.Region && (k.Places.HasApplied(r) || slices.Contains(silent, r))
	})
	return waited > restartTimeout || turn == k.Config.Region && k.firstOfRegion(waited)
}

// firstOfRegion reports whether this node is next to restart in its region: all nodes are up, and those that sort
// before it have restarted and had time to catch up.
func (k *Controller) firstOfRegion(waited time.Duration) bool {
	nodes := k.nodesOf(k.Config.Region)
	for _, node := range nodes {
		running := time.Since(node.Started)
		if node.Name < k.Config.Node && (running > waited || running < restartSpacing) {
			return false
		}
	}
	return len(nodes) >= max(k.Config.Broker.Brokers, len(k.Config.Broker.Nodes))
}
