package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/internal/service/logs"
	"geomq/mirror"
)

// deletionPoller applies deletions to a replica whose link is stopped, because that replica still serves consumers. It
// uses only queries that older holders answer too.
type deletionPoller struct{ *Copy }

// run applies the origin's deletions whenever the link is stopped, until ctx is cancelled.
func (p deletionPoller) run(ctx context.Context) {
	if p.ID.Compacted() {
		return // its first offset advances when a key is overwritten, and the replica needs the new value first
	}
	task := p.Task("apply deletions to a replica whose link is stopped")
	for sys.Tick(ctx, p.manager.Config.Link.Heartbeat) {
		link := p.Link.Status()
		// The origin refuses every session of a link that its retention has overtaken. Trimming would empty that replica,
		// which is left to the operator who accepts the gap.
		overtaken := link.State == mirror.StateHalted && link.Cause == mirror.CauseTrimmed
		// The link does not prefer an origin that has left the log's regions, which can still delete entries.
		formerOrigin := p.NoOrigin() && slices.Contains(p.linkHolders(), p.ID.Origin)
		if !overtaken && !formerOrigin && !p.linkSuspended() {
			task.Report(ctx, nil)
			continue
		}
		// A replica that has diverged may have the only copy of its entries.
		trim := !overtaken && !link.Cause.Contradicts()
		task.Report(ctx, p.applyDeletions(ctx, trim))
	}
}

// linkSuspended reports whether an operator's pause or low disk space keeps the link from running.
func (p deletionPoller) linkSuspended() bool {
	paused, _ := p.Tuner().Paused()
	hasSpace, _ := p.manager.Disk.CanReplicate()
	return paused != "" || !hasSpace
}

// applyDeletions applies the deletions of the origin or, if it is unavailable, of the other holders. With trim, it also
// follows the origin's first offset. That of another holder is ignored, since it may have lost entries.
func (p deletionPoller) applyDeletions(ctx context.Context, trim bool) error {
	held, err := p.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		return nil
	}
	if err != nil {
		return err
	}
	replies, _ := p.QueryAll(ctx, []geo.Region{p.ID.Origin})
	origin := replies[p.ID.Origin]
	if !origin.Ready {
		return p.applyRelayedDeletions(ctx, held)
	}
	if trim { // first, because it frees space
		err = held.TrimToOrigin(ctx, origin.Extent)
	}
	return errors.Join(err, p.FetchDeletions(ctx, held, origin))
}

// applyRelayedDeletions applies the deletions of the holders other than the origin.
func (p deletionPoller) applyRelayedDeletions(ctx context.Context, held logs.Stored) error {
	var relays []geo.Region
	for _, region := range p.OtherRegions() {
		if region != p.ID.Origin {
			relays = append(relays, region)
		}
	}
	replies, _ := p.QueryAll(ctx, relays) // the status already reports unreachable regions
	var failures []error
	for _, region := range relays {
		if !replies[region].Ready {
			continue
		}
		if err := p.FetchDeletions(ctx, held, replies[region]); err != nil {
			failures = append(failures, fmt.Errorf("from %s: %w", region, err))
		}
	}
	return errors.Join(failures...)
}
