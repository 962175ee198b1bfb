package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// fromAnyHolder rebuilds the replica from the first usable holder: the origin or, while that is unreachable, a region
// that has all local entries. The error lists why none was usable, and wraps errNoRepair if an early retry is
// pointless.
func (a *autoRepair) fromAnyHolder(ctx context.Context, held logs.Stored, missing geo.Ranges) error {
	own, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	replies, unreachable := a.copy.QueryAll(ctx, a.copy.holders())
	var reasons []string
	for _, region := range slices.Sorted(maps.Keys(unreachable)) {
		reasons = append(reasons, fmt.Sprintf("%s does not respond (%v)", region, unreachable[region]))
	}
	candidates, rest := a.candidates(own, replies)
	reasons = append(reasons, rest...)
	giveUp := len(unreachable) == 0 && len(candidates) == len(replies)
	for _, region := range candidates {
		err := a.from(ctx, held, missing, region, replies[region])
		if err == nil || errors.Is(err, errComplete) || ctx.Err() != nil {
			return err
		}
		switch {
		case !errors.Is(err, errNoRepair):
			giveUp = false // a retry may succeed
		case region == a.copy.ID.Origin:
			giveUp = true // an origin that serves its log is authoritative, so the link can continue
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", region, err))
	}
	err = errors.New(strings.Join(reasons, "; "))
	if giveUp {
		err = fmt.Errorf("%w: %w; compare its holders: geomq verify %s", errNoRepair, err, a.copy.ID)
	}
	return err
}

// candidates returns the regions from which the replica could be rebuilt, and the reasons against the others. It
// returns none while the origin is recovering the log, because the origin may need the local entries.
func (a *autoRepair) candidates(own geo.Extent, replies map[geo.Region]mirror.HolderState) (usable []geo.Region, reasons []string) {
	origin, answers := replies[a.copy.ID.Origin]
	if answers && !origin.Ready {
		return nil, []string{fmt.Sprintf("%s is recovering the log", a.copy.ID.Origin)}
	}
	for _, region := range slices.Sorted(maps.Keys(replies)) {
		switch s := replies[region]; {
		case region == a.copy.ID.Origin:
			usable = slices.Insert(usable, 0, region)
		case !s.Exists || !s.Ready:
			reasons = append(reasons, fmt.Sprintf("%s does not serve it now", region))
		case s.Extent.Last < own.Last || !s.Extent.Epochs.Extends(own.Epochs):
			reasons = append(reasons, fmt.Sprintf("%s does not have all local entries (offsets %s)", region, s.Extent.Range()))
		default:
			usable = append(usable, region)
		}
	}
	return usable, reasons
}

// from rebuilds the replica from one region, unless that region is missing the same offsets or local entries would be
// lost.
func (a *autoRepair) from(ctx context.Context, held logs.Stored, missing geo.Ranges, region geo.Region, state mirror.HolderState) error {
	c := a.copy
	reasons, err := a.reasonsOf(ctx, held, region, state)
	if err != nil {
		return err
	}
	left := geo.Classify(missing, state.Extent.First, reasons)
	if len(left) == 0 {
		return errComplete
	}
	has, _, err := c.has(ctx, region, left)
	if err != nil {
		return err
	}
	if len(has) == 0 {
		return fmt.Errorf("%w, because that region is missing them too", errNoRepair)
	}
	if a.inPlace != nil && !errors.Is(a.inPlace, blocks.ErrNotInPlace) { // the next attempt may succeed
		return a.inPlace
	}
	r := &repair{copy: c, held: held, from: region, because: a.what("was missing", left)}
	if region != c.ID.Origin {
		r.why = fmt.Sprintf("the origin %s cannot be queried", c.ID.Origin)
	}
	r.checkSafe = func(ctx context.Context) error { return a.checkSafe(ctx, r, left, state) }
	err = c.Pause(ctx, func(ctx context.Context) error { return r.run(ctx, a.steps(left, region)) })
	if err == nil {
		c.Logger.Warn("a replica was rebuilt", "from", region, "what", r.text(false))
	}
	return err
}

// reasonsOf returns the reasons that another holder has recorded. A crash may have prevented recording them locally.
func (a *autoRepair) reasonsOf(ctx context.Context, held logs.Stored, region geo.Region, state mirror.HolderState) (geo.Reasons, error) {
	after, err := held.Store.Records.Deletions.Last(ctx, a.copy.ID)
	var deletions []geo.Deletion
	for err == nil && after < state.Deletions {
		var page []geo.Deletion
		if page, err = a.copy.DeletionsAfter(ctx, region, after); err != nil {
			break
		}
		deletions = append(deletions, page...)
		after = page[len(page)-1].Number
	}
	return geo.Reasons{Epochs: state.Extent.Epochs, Deleted: geo.Deleted(deletions)}, err
}

// checkSafe is called after the link was paused and both copies were compared. Entries that only this region has may
// move to the ledger if the log's epochs exclude them, as a link would do. Any other such entry means either divergence
// or data loss at the other holder, and only an operator can tell which.
func (a *autoRepair) checkSafe(ctx context.Context, r *repair, missing geo.Ranges, state mirror.HolderState) error {
	reasons, err := r.held.Reasons(ctx, r.extent.Epochs)
	if err != nil {
		return err
	}
	if len(geo.Classify(missing, 1, reasons)) == 0 {
		return errComplete // a deletion was being recorded
	}
	if !state.Extent.Epochs.Extends(r.extent.Epochs) {
		return fmt.Errorf("%w, because its epochs contradict those of %s", errNoRepair, r.from)
	}
	if only := geo.Minus(r.lost, state.Extent.Epochs.Skipped()); len(only) > 0 {
		return fmt.Errorf("%w: %w, because %s does not have the local entries at offsets %s", errNoRepair, api.ErrRefused, r.from, only.Brief())
	}
	return nil
}
