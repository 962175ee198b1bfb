package replication

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// endLifetime is how long the last offset of a replica is trusted while it is beyond all that is due. A replica can be rebuilt.
const endLifetime = 5 * time.Second

// ReplicaNeeds finds the messages of one log that other regions have not replicated. It lasts while this node leads that log, and
// is not safe for concurrent use.
type ReplicaNeeds struct {
	manager  *Manager
	ends     *replicaEnds
	polledAt time.Time
}

// NewReplicaNeeds returns a ReplicaNeeds that has asked no region yet.
func (mgr *Manager) NewReplicaNeeds() *ReplicaNeeds { return &ReplicaNeeds{manager: mgr} }

// Needs returns a need for each region that holds a replica of the log. A region that does not respond is at its last known offset.
func (n *ReplicaNeeds) Needs(ctx context.Context, log *logs.Log, due geo.Range) (needs []logs.Need, err error) {
	if n.ends == nil {
		n.ends = newReplicaEnds(log, n.manager.ControlLog)
	}
	regions := slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return r == log.ID.Origin })
	isBehind := func(r geo.Region) bool { return n.ends.current[r] < due.Last }
	if slices.ContainsFunc(regions, isBehind) || time.Since(n.polledAt) > log.Store.Stretched(endLifetime) {
		replies := n.ends.poll(ctx, regions)
		n.polledAt = time.Now()
		n.ends.update(regions, replies)
		if len(replies) < len(regions) { // a later leader could not ask that region
			n.ends.storeSilent(replies)
		}
	}
	for _, region := range slices.DeleteFunc(regions, func(r geo.Region) bool { return !isBehind(r) }) {
		needs = append(needs, logs.Need{
			By: api.WaitsForRegion, Name: string(region), Done: logs.DoneThrough(n.ends.current[region]),
			Release: fmt.Sprintf("see why it lags with geomq link explain %s:%s, or if it is gone: geomq region remove %[2]s --lost", log.ID.Origin, region),
		})
	}
	return needs, nil
}
