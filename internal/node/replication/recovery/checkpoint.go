package recovery

import (
	"context"
	"slices"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

// OutdatedStreams returns the region's own logs that may have messages which were deleted after this directory's state. Clients must not
// read them until they have opened.
func OutdatedStreams(dataDir *checkpoint.DataDir, configured logs.Configured) []string {
	return slices.DeleteFunc(dataDir.Checkpoints.Streams(), func(stream string) bool {
		id, err := geo.ParseCommitLog(stream)
		_, named := configured.Named(id.Log)
		return err != nil || !named || !dataDir.MayBeOutdated(stream)
	})
}

// checkClusterUnclean marks a replicated log as unclean if it may have lost entries that only other brokers had
// acknowledged, and reports whether it did.
func (origin *Origin) checkClusterUnclean(ctx context.Context) (bool, error) {
	if origin.Pinned {
		return false, nil
	}
	who, err := origin.Stored().Doubt(ctx)
	if err != nil || who == "" {
		return false, err
	}
	return true, origin.DataDir.Marker.MarkUnclean(origin.ID.Stream(), "most copies of "+who+" were lost or restored")
}

// MustReopen reports whether an open log that this node leads may have lost such entries. If so, Reopens reports it
// too. A log in recovery checks this by itself.
func (origin *Origin) MustReopen(ctx context.Context) bool {
	if !origin.IsOrigin() || !origin.Opened() {
		return false
	}
	unclean, err := origin.checkClusterUnclean(ctx)
	if err == nil && unclean {
		origin.needsRecovery.Store(true)
	}
	return err == nil && unclean
}

// shareCheckpoint sends the checkpoint to the cluster, if that is due.
func (origin *Origin) shareCheckpoint(ctx context.Context) {
	origin.Task("send a queue's checkpoint to the cluster").Retry(ctx, retryDelay, func() error {
		if !origin.Opened() || !origin.Leads.Load() {
			return nil
		}
		return origin.share(ctx, origin.Stored())
	})
}

// share sends the cluster the ceiling of a queue that only this broker stores. It doubles the checkpoint's headroom, so
// that the queue can continue while the other brokers are briefly unreachable.
func (origin *Origin) share(ctx context.Context, held logs.Stored) error {
	checkpoint, known := origin.DataDir.Checkpoints.Checkpoint(origin.ID.Stream())
	if !origin.Pinned || !known || uint64(checkpoint.Ceiling) <= origin.shared.Load() {
		return nil
	}
	ceiling := checkpoint.Ceiling + (checkpoint.Ceiling - checkpoint.Seen)
	if err := held.Promised(ctx, checkpoint.Seen, ceiling); err != nil {
		return err
	}
	origin.shared.Store(uint64(ceiling))
	return nil
}

// recall merges the cluster's knowledge of the log's end into a checkpoint. That replaces a checkpoint that was lost
// with the disk or comes from an older one. For a replicated log, it adds the checkpoints of the brokers that lost
// power.
func (origin *Origin) recall(ctx context.Context, held logs.Stored, bounds *checkpoint.Bounds) error {
	if !origin.manager.Role.SharesStreams() {
		return nil
	}
	if origin.Pinned && bounds.Known && !bounds.Stale {
		return nil // only this broker stores the log, and its checkpoint is current
	}
	seen, ceiling, err := held.Promise(ctx)
	if err != nil || ceiling == 0 {
		return err
	}
	// A queue with one copy may have passed its shared ceiling while the other brokers were unreachable.
	stale := bounds.Stale || !bounds.Known
	*bounds = checkpoint.Bounds{Known: true, Stale: stale, Seen: max(seen, bounds.Seen), Ceiling: max(ceiling, bounds.Ceiling), Flushed: bounds.Flushed && !bounds.Stale}
	return nil
}
