package view

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// searchedOffsets is how far before a missing entry of a log another one is sought.
	searchedOffsets = 256
	// maxSearches limits the searches for a merged entry. One fails if the entry was a duplicate, or has been deleted.
	maxSearches = 64
)

// awaitHistory blocks until a log has reached the merge position with the entries that were merged, and returns its extent.
//
// A repair can replace a replica by another history, in which merging would skip the offsets up to the position. That is reported
// instead. The log cannot be merged again, because the view finds deleted entries and duplicates by their offsets in the log.
func (in inputs) awaitHistory(ctx context.Context, log geo.CommitLog, held mirror.HeldLog, position geo.Offset) (geo.Extent, error) {
	for {
		extent, err := held.Extent(ctx)
		if err != nil {
			return extent, err
		}
		conflict, err := in.findConflict(ctx, log, extent, position)
		if err != nil {
			return extent, err
		}
		in.conflicts.set(log, conflict)
		if conflict == 0 && extent.Last >= position {
			return extent, nil
		}
		changed := func() bool {
			now, err := held.Extent(ctx)
			return err != nil || now.Last != extent.Last
		}
		if !sys.Sleep(ctx, retryDelay) || !sys.Poll(ctx, retryDelay, changed) {
			return extent, ctx.Err()
		}
	}
}

// findConflict returns an offset at which a log contradicts the entries that were merged up to position, or 0. If the log ends
// before that, both its end and the position are compared, because the view may have lost the older entry to retention.
func (b *Builder) findConflict(ctx context.Context, log geo.CommitLog, extent geo.Extent, position geo.Offset) (geo.Offset, error) {
	for _, through := range slices.Compact([]geo.Offset{min(position, extent.Last), position}) {
		merged, err := b.lastMerged(ctx, log, through)
		if err != nil {
			return 0, err
		}
		found, err := b.lastStored(ctx, log, extent.Epochs.LastUsed(min(merged.Offset, extent.Last)))
		if err != nil {
			return 0, err
		}
		if merged.ConflictsWith(found) {
			return found.Offset, nil
		}
	}
	return 0, nil
}

// lastMerged returns the last entry of a log at or before an offset that is in the view, or the zero Anchor.
func (b *Builder) lastMerged(ctx context.Context, log geo.CommitLog, through geo.Offset) (geo.Anchor, error) {
	if through == 0 {
		return geo.Anchor{}, nil
	}
	view, err := b.Holder.Held(ctx, b.View)
	if err != nil {
		return geo.Anchor{}, err
	}
	extent, err := view.Extent(ctx)
	if err != nil || extent.Entries == 0 {
		return geo.Anchor{}, err
	}
	var found geo.Anchor
	for search := 0; search < maxSearches && through > 0 && found.Offset == 0; search++ {
		from, err := b.seek(ctx, extent.Range(), map[geo.CommitLog]geo.Offset{log: through})
		if err != nil {
			return found, err
		}
		var earlier geo.Offset // the merge position before through
		for e, err := range b.Entries(ctx, b.View, geo.Range{First: max(from-1, extent.First), Last: extent.Last}) {
			if err != nil {
				return found, err
			}
			v, source, err := of(e)
			if err != nil {
				return found, err
			}
			at := v[log].Offset
			if source == log && at <= through {
				found = geo.Anchor{Offset: at, Time: e.Time}
			}
			if at >= through {
				break
			}
			earlier = at
		}
		through = earlier
	}
	return found, nil
}

// lastStored returns the last entry of a log at or shortly before an offset, or the zero Anchor.
func (b *Builder) lastStored(ctx context.Context, log geo.CommitLog, through geo.Offset) (found geo.Anchor, _ error) {
	if through == 0 {
		return found, nil
	}
	for e, err := range b.Entries(ctx, log, geo.Range{First: through - min(through, searchedOffsets) + 1, Last: through}) {
		if err != nil {
			return found, err
		}
		found = geo.Anchor{Offset: e.Offset, Time: e.Time}
	}
	return found, nil
}

// conflicts reports the logs that have another history than the view, during one run of a Builder.
type conflicts struct {
	report func(problem string)

	mu sync.Mutex // guards of
	of map[geo.CommitLog]string
}

// set records that a log has another entry than the view at an offset. The offset 0 withdraws that.
func (c *conflicts) set(log geo.CommitLog, at geo.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.of, log)
	if at > 0 {
		c.of[log] = fmt.Sprintf("%s has another entry at offset %d than the view has merged; to rebuild the view, "+
			"reload the configuration without the option view and then with it, and recreate the view's consumers", log, at)
	}
	var problem string
	for _, text := range c.of {
		problem = max(problem, text) // any one, but always the same
	}
	c.report(problem)
}
