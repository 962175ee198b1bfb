package view

import (
	"context"
	"errors"
	"maps"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/mirror"
)

// pruneInterval is the interval between checks for removed entries.
const pruneInterval = 2 * time.Second

// prune removes entries from the view that were deleted, purged or expired in its logs, until ctx is cancelled. Its
// progress is not persisted, so it starts with all known removals, which is idempotent.
func (b *Builder) prune(ctx context.Context) {
	f := pruner{Builder: b, pruned: map[geo.CommitLog]pruned{}}
	for ctx.Err() == nil {
		if err := f.runOnce(ctx); err != nil && ctx.Err() == nil {
			b.Logger.Debug("could not remove deleted entries from the merged view, retrying", "error", err)
		}
		sys.Sleep(ctx, pruneInterval)
	}
}

// pruner is the state of prune.
type pruner struct {
	*Builder
	pruned map[geo.CommitLog]pruned
}

// pruned describes the removals of one log that have been applied to the view.
type pruned struct {
	deletion uint64     // last deletion number
	first    geo.Offset // all offsets before it
	from     geo.Offset // last view offset at which the log's merge position was before first
}

func (p *pruner) runOnce(ctx context.Context) error {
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
	s := search{all: extent.Range(), from: extent.Last, gone: map[geo.CommitLog]geo.Ranges{}, next: map[geo.CommitLog]pruned{}}
	for log, at := range merged {
		if err := p.findRemoved(ctx, &s, log, at.Offset); err != nil {
			return err
		}
	}
	if len(s.gone) > 0 {
		if err := p.remove(ctx, &s); err != nil {
			return err
		}
	}
	p.pruned = s.next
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
	if gone, known.deletion, err = deleted(ctx, held, known.deletion, merged); err != nil {
		return err
	}
	if len(gone) > 0 {
		s.from = 0
	}
	if first := min(extent.First, merged+1); first > max(known.first, 1) {
		gone = gone.Add(geo.Range{First: 1, Last: first - 1})
		known.first, s.from = first, min(s.from, known.from)
	}
	s.next[log] = known
	if len(gone) > 0 {
		s.gone[log] = gone
	}
	return nil
}

// deleted returns the offsets of the deletions after the given number. It stops at a deletion that is not fully merged,
// because its entries may be in flight.
func deleted(ctx context.Context, held mirror.HeldLog, after uint64, merged geo.Offset) (geo.Ranges, uint64, error) {
	var gone []geo.Deletion
	for {
		some, err := held.Deletions(ctx, after)
		if err != nil || len(some) == 0 {
			return geo.Deleted(gone), after, err
		}
		for _, d := range some {
			if d.Offsets[len(d.Offsets)-1] > merged {
				return geo.Deleted(gone), after, nil
			}
			gone, after = append(gone, d), d.Number
		}
	}
}

// search finds the view's entries that came from the offsets in gone.
type search struct {
	all  geo.Range  // offset range of the view
	from geo.Offset // where to start; 0 scans the whole view
	gone map[geo.CommitLog]geo.Ranges
	next map[geo.CommitLog]pruned

	front   geo.Offset   // the view is trimmed through here
	offsets []geo.Offset // later offsets to delete
	stays   bool         // an entry that stays has been seen
	last    *position    // position of the view's last entry, if that is removed
}

// remove deletes the entries that s selects from the view.
func (p *pruner) remove(ctx context.Context, s *search) error {
	ahead := maps.Clone(s.gone) // removals that the scan has not passed yet
	for e, err := range p.Entries(ctx, p.View, geo.Range{First: max(s.from, s.all.First), Last: s.all.Last}) {
		if err != nil {
			return err
		}
		if s.last = nil; len(ahead) == 0 && s.from > 0 {
			break
		}
		v, log, err := of(e)
		if err != nil {
			s.stays = true
			continue
		}
		s.classify(e.Offset, v, log)
		maps.DeleteFunc(ahead, func(log geo.CommitLog, gone geo.Ranges) bool {
			if known := s.next[log]; v[log].Offset < known.first {
				known.from = e.Offset
				s.next[log] = known
			}
			return v[log].Offset >= gone[len(gone)-1].Last
		})
	}
	if s.last != nil { // merging resumes from this position
		if err := p.SetPosition(ctx, s.last.String()); err != nil {
			return err
		}
	}
	return p.Remove(ctx, s.front+1, s.offsets)
}

// classify decides whether to remove one entry of the view.
func (s *search) classify(offset geo.Offset, v Vector, log geo.CommitLog) {
	switch {
	case !s.gone[log].Contains(v[log].Offset):
		s.stays = true
		return
	case !s.stays && s.from <= s.all.First:
		s.front = offset
	default:
		s.offsets = append(s.offsets, offset)
	}
	s.last = &position{offset, v}
}
