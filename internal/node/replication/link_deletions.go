package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// pollDeletions applies the origin's deletions whenever the link is stopped, because the replica still serves consumers.
// It runs until ctx is cancelled.
func (c *Copy) pollDeletions(ctx context.Context) {
	if c.ID.Compacted() {
		return // its first offset advances when a key is overwritten, and the replica needs the new value first
	}
	task := c.Task("apply deletions to a replica whose link is stopped")
	for sys.Sleep(ctx, c.Store.UntilIdleTick(c.manager.Config.Link.Heartbeat)) {
		link := c.Link.BriefStatus()
		// The origin refuses every session of a link that its retention has overtaken. Trimming would empty that replica,
		// which is left to the operator who accepts the gap.
		overtaken := link.State == mirror.StateHalted && link.Cause == mirror.CauseTrimmed
		// The link does not prefer an origin that has left the log's regions, which can still delete entries.
		formerOrigin := c.NoOrigin() && slices.Contains(c.linkHolders(), c.ID.Origin)
		if !overtaken && !formerOrigin && !c.linkSuspended() {
			task.Report(ctx, nil)
			continue
		}
		// A replica that has diverged may have the only copy of its entries.
		trim := !overtaken && !link.Cause.Contradicts()
		task.Report(ctx, c.applyDeletions(ctx, trim))
	}
}

// linkSuspended reports whether an operator's pause or low disk space keeps the link from running.
func (c *Copy) linkSuspended() bool {
	paused, _ := c.Tuner().Paused()
	hasSpace, _ := c.manager.Disk.CanReplicate()
	return paused != "" || !hasSpace
}

// applyDeletions applies the deletions of the origin or, if it is unavailable, of the other holders. With trim, it also
// follows the origin's first offset. That of another holder is ignored, since it may have lost entries.
func (c *Copy) applyDeletions(ctx context.Context, trim bool) error {
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return nil
	}
	if err != nil {
		return err
	}
	replies, _ := c.QueryAll(ctx, []geo.Region{c.ID.Origin})
	origin := replies[c.ID.Origin]
	if !origin.Ready {
		return c.applyRelayedDeletions(ctx, held)
	}
	if trim { // first, because it frees space
		err = held.TrimToOrigin(ctx, origin.Extent)
	}
	return errors.Join(err, c.FetchDeletions(ctx, held, origin))
}

// applyRelayedDeletions applies the deletions of the holders other than the origin.
func (c *Copy) applyRelayedDeletions(ctx context.Context, held logs.Stored) error {
	var relays []geo.Region
	for _, region := range c.OtherRegions() {
		if region != c.ID.Origin {
			relays = append(relays, region)
		}
	}
	replies, _ := c.QueryAll(ctx, relays) // the status already reports unreachable regions
	var failures []error
	for _, region := range relays {
		if !replies[region].Ready {
			continue
		}
		if err := c.FetchDeletions(ctx, held, replies[region]); err != nil {
			failures = append(failures, fmt.Errorf("from %s: %w", region, err))
		}
	}
	return errors.Join(failures...)
}
