package groups

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// replicaTimeout bounds a command's wait for a lagging replica.
const replicaTimeout = 3 * time.Second

// awaitReplica blocks until the local replica of log has what its origin has now, so that a command does not act on an
// outdated end. If the origin is unreachable or was removed, the replica is all that a command can use.
func (o Operations) awaitReplica(ctx context.Context, log *logs.Log) error {
	origin, deadline := log.ID.Origin, time.Now().Add(replicaTimeout)
	retry := func() bool { return time.Now().Before(deadline) && sys.Sleep(ctx, lifecycle.PollInterval) }
	var end geo.Offset
	for {
		if log.IsOwn() || !slices.Contains(o.Settings.Current().Regions, origin) || slices.Contains(o.Regions.Silent(), origin) {
			return nil
		}
		answers, failures := log.QueryAll(ctx, []geo.Region{origin})
		if failures[origin] == nil {
			end = answers[origin].Extent.Last
			break
		}
		if !retry() && !slices.Contains(o.Regions.Silent(), origin) {
			return fmt.Errorf("%w: %s did not report the end of %s, so its replica in %s may lag: %w; retry, or set --admin to a node in %s",
				api.ErrNotReady, origin, log.ID, o.Config.Region, failures[origin], origin)
		}
	}
	for {
		_, local, err := lifecycle.Lookup(ctx, log)
		if err != nil || local.Last >= end {
			return err
		}
		if !retry() {
			return fmt.Errorf("%w: %s ends at offset %d, but its replica in %s ends at %d; see geomq link ls, or set --admin to a node in %s",
				api.ErrNotReady, log.ID, end, o.Config.Region, local.Last, origin)
		}
	}
}
