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
}

// pruned describes the removals of one log that have been applied to the view.
type pruned struct {
	deletion    uint64     // last deletion number
	provisional int        // number of provisional deletions
	first       geo.Offset // all offsets before it
	merged      geo.Offset // the merge position of the last run
	// unmerged holds the removed offsets that merging has not passed. Their entries may be in flight, so they are searched
	// for again later. Behind a paused link that may take hours, and must not delay the other deletions.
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
	// After a recovery, the view may have entries of a log that its merge position does not name.
	for _, log := range p.Logs {
		if _, found := merged[log]; !found {
			merged[log] = At{}
		}
	}
	for log, at := range merged {
		if err := p.findRemoved(ctx, &s, log, at.Offset); err != nil {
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

// findRemoved adds to s the entries that a log no longer has. That includes those beyond the merge position: a recovery moves
// the position back, and keeps the later entries that have survived.
func (p *pruner) findRemoved(ctx context.Context, s *search, log geo.CommitLog, merged geo.Offset) error {
	known := p.pruned[log]
	if merged < known.merged { // an entry that is merged again may be in flight
		known = pruned{}
	}
	known.merged = merged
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
	gone, deletion, err := deleted(ctx, held, known.deletion)
	if err != nil {
		return err
	}
	known.deletion = deletion
	if len(provisional) != known.provisional {
		gone = geo.Union(gone, geo.Deleted(provisional))
		known.provisional = len(provisional)
	}
	if extent.First > max(known.first, 1) {
		gone = gone.Add(geo.Range{First: 1, Last: extent.First - 1})
		known.first = extent.First
	}
	passed := known.unmerged.Intersect(geo.Range{First: 1, Last: merged})
	known.unmerged = geo.Union(gone, known.unmerged).Intersect(geo.Range{First: merged + 1, Last: ^geo.Offset(0)})
	gone = geo.Union(gone, passed)
	if len(gone) > maxPruned {
		known.backlog = geo.Union(known.backlog, gone)
		gone = nil
	}
	n := min(len(known.backlog), maxPruned)
	gone = geo.Union(gone, known.backlog[:n])
	known.backlog = known.backlog[n:]
	p.busy = p.busy || len(known.backlog) > 0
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
