package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/node/lifecycle"
	"geomq/node/logs"
	"geomq/node/steps"
)

// replicaTimeout bounds a command's wait for a lagging replica.
const replicaTimeout = 3 * time.Second

// awaitReplica blocks until the local replica of log has what its origin has now, so that a command does not act on an
// outdated end. If the origin is unreachable, the replica is all that a command can use.
func (o Orders) awaitReplica(ctx context.Context, log *logs.Log) error {
	origin := log.ID.Origin
	if log.IsOwn() || slices.Contains(o.Regions.Silent(), origin) {
		return nil
	}
	answers, _ := log.AskAll(ctx, []geo.Region{origin})
	end := answers[origin].Extent.Last
	for deadline := time.Now().Add(replicaTimeout); ; {
		_, local, err := lifecycle.Lookup(ctx, log)
		if err != nil || local.Last >= end {
			return err
		}
		if time.Now().After(deadline) || !sleep.For(ctx, steps.Pause) {
			return fmt.Errorf("%w: %s ends at offset %d, but its replica in %s at %d; see geomq link ls, or give --admin a node of %s",
				admin.ErrNotReady, log.ID, end, o.Config.Region, local.Last, origin)
		}
	}
}
