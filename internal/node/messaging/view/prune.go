package view

import (
	"context"
	"errors"
	"time"

	"geomq/geo"
	"geomq/mirror"
)

const (
	// pruneInterval is the interval between checks for removed entries.
	pruneInterval = 2 * time.Second
	// maxPruned is the number of ranges of one log that one run takes from its backlog.
	maxPruned = 256
)

// pruner is the state of prune.
type pruner struct {
	*Builder
	pruned map[geo.CommitLog]pruned
	busy   bool // the last run left a backlog

	// survived has the highest offset of each log that was merged before a recovery of the view. A recovery moves the merge
	// position back, and does not append the surviving entries again, so the view's last entry may never pass them.
	survived map[geo.CommitLog]geo.Offset
	skips    uint64 // the view's absent offsets when survived was set, in units of skipMargin
}

// pruned describes the removals of one log that have been applied to the view.
type pruned struct {
	deletion    uint64     // last deletion number
	provisional int        // number of provisional deletions
	first       geo.Offset // all offsets before it
	survivor    geo.Offset // likewise, among the survivors of a recovery
	// unmerged holds the deleted offsets that merging has not passed. Their entries may be in flight, so they are removed
	// later. Behind a paused link that may take hours, and must not delay the other deletions.
	unmerged geo.Ranges
	// backlog holds the offsets of large deletions, such as all known ones after a start, that are not applied yet.
	// Working through it in parts keeps it from delaying new deletions.
	backlog geo.Ranges
}

func (p *pruner) runOnce(ctx context.Context) error {
	p.busy = false
	view, err := p.Holder.Held(ctx, p.View)
	if err != nil {
		return err
	}
	extent, err := view.Extent(ctx)
	if err != nil || extent.Entries == 0 {
		return err
	}
	merged, err := p.lastVector(ctx, extent)
	if err != nil {
		return err
	}
	s := search{gone: map[geo.CommitLog]geo.Ranges{}, next: map[geo.CommitLog]pruned{}}
	if err := p.findSurvivors(ctx, extent); err != nil {
		return err
	}
	for log, at := range merged {
		if err := p.findRemoved(ctx, &s, log, at.Offset); err != nil {
			return err
		}
	}
	for log := range p.survived {
		if _, found := merged[log]; found {
			continue
		}
		if err := p.findRemoved(ctx, &s, log, 0); err != nil {
			return err
		}
	}
	if len(s.gone) > 0 {
		if err := p.remove(ctx, &s, extent); err != nil {
			return err
		}
	}
	p.pruned = s.next
	return nil
}

// findSurvivors updates survived after a recovery. All removals are then applied again.
func (p *pruner) findSurvivors(ctx context.Context, extent geo.Extent) error {
	skips := (extent.Range().Len() - extent.Entries) / skipMargin
	if skips == p.skips {
		return nil
	}
	segments, err := p.segments(ctx, extent.Range())
	if err != nil {
		return err
	}
	survived := map[geo.CommitLog]geo.Offset{}
	for _, segment := range segments {
		last, err := p.lastEntry(ctx, geo.Extent{First: segment.First, Last: segment.Last})
		if err != nil {
			return err
		}
		vector, _, err := of(last)
		if err != nil {
			return err
		}
		for log, at := range vector {
			survived[log] = max(survived[log], at.Offset)
		}
	}
	p.survived = survived
	p.skips = skips
	clear(p.pruned)
	return nil
}

// findRemoved adds to s the merged entries that a log no longer has.
func (p *pruner) findRemoved(ctx context.Context, s *search, log geo.CommitLog, merged geo.Offset) error {
	known, gone := p.pruned[log], geo.Ranges(nil)
	held, err := p.Holder.Held(ctx, log)
	if errors.Is(err, mirror.ErrNoLog) { // it is being rebuilt, or was removed
		s.next[log] = known
		return nil
	}
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	provisional, err := mirror.Provisional(ctx, held)
	if err != nil {
		return err
	}
	if gone, known.deletion, err = deleted(ctx, held, known.deletion); err != nil {
		return err
	}
	if len(provisional) != known.provisional {
		gone = geo.Union(gone, geo.Deleted(provisional))
		known.provisional = len(provisional)
	}
	survivors := gone.Intersect(geo.Range{First: 1, Last: p.survived[log]})
	gone = geo.Union(gone, known.unmerged)
	known.unmerged = gone.Intersect(geo.Range{First: merged + 1, Last: ^geo.Offset(0)})
	gone = geo.Union(survivors, gone.Intersect(geo.Range{First: 1, Last: merged}))
	if len(gone) > maxPruned {
		known.backlog, gone = geo.Union(known.backlog, gone), nil
	}
	n := min(len(known.backlog), maxPruned)
	gone, known.backlog = geo.Union(gone, known.backlog[:n]), known.backlog[n:]
	p.busy = p.busy || len(known.backlog) > 0
	if first := min(extent.First, merged+1); first > max(known.first, 1) {
		gone, known.first = gone.Add(geo.Range{First: 1, Last: first - 1}), first
	}
	if first := min(extent.First, p.survived[log]+1); first > max(known.survivor, 1) {
		gone = gone.Add(geo.Range{First: 1, Last: first - 1})
		known.survivor = first
	}
	s.next[log] = known
	if len(gone) > 0 {
		s.gone[log] = gone
	}
	return nil
}

// deleted returns the offsets of the deletions after the given number, and the number of the last one.
func deleted(ctx context.Context, held mirror.HeldLog, after uint64) (geo.Ranges, uint64, error) {
	var gone []geo.Deletion
	for {
		some, err := held.Deletions(ctx, after)
		if err != nil || len(some) == 0 {
			return geo.Deleted(gone), after, err
		}
		gone = append(gone, some...)
		after = some[len(some)-1].Number
	}
}

// remove deletes the entries that s selects from the view.
func (p *pruner) remove(ctx context.Context, s *search, extent geo.Extent) error {
	segments, err := p.segments(ctx, extent.Range())
	if err != nil {
		return err
	}
	for _, segment := range segments {
		if err := p.find(ctx, s, segment); err != nil {
			return err
		}
	}
	if s.last == nil {
		return nil
	}
	last, err := p.lastEntry(ctx, extent)
	if err == nil && last.Offset == s.last.offset {
		err = p.keepPosition(ctx, *s.last)
	}
	if err != nil {
		return err
	}
	return p.Remove(ctx, s.front+1, s.offsets)
}

// keepPosition stores the position from which merging resumes. A restored entry has an older one than is stored for it already.
func (p *pruner) keepPosition(ctx context.Context, last position) error {
	text, err := p.Position(ctx)
	if err != nil {
		return err
	}
	stored, err := parsePosition(text)
	if err != nil || stored.offset >= last.offset {
		return err
	}
	return p.SetPosition(ctx, last.String())
}
