package view

import (
	"context"
	"errors"
	"maps"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/mirror"
)

// forgetEvery is how often a Builder looks what its logs don't have any more.
const forgetEvery = 2 * time.Second

// forget removes from the view what its logs don't have any more, for whatever reason: it
// was deleted, purged, or older than is kept. It ends with ctx. It begins with all that is
// known to be gone, since nobody notes what was seen to; to do it again changes nothing.
func (b *Builder) forget(ctx context.Context) {
	f := forgetting{Builder: b, seen: map[geo.CommitLog]seen{}}
	for ctx.Err() == nil {
		if err := f.look(ctx); err != nil && ctx.Err() == nil {
			b.Logger.Debug("could not remove from the merged view what is gone from its logs, trying again", "error", err)
		}
		sleep.For(ctx, forgetEvery)
	}
}

// forgetting is what was seen to.
type forgetting struct {
	*Builder
	seen map[geo.CommitLog]seen
}

// seen says what of a log is not in the view any more.
type seen struct {
	deletion uint64     // up to that number
	first    geo.Offset // all before it
	from     geo.Offset // where the view still had only such of it
}

func (f *forgetting) look(ctx context.Context) error {
	view, err := f.Holder.Held(ctx, f.View)
	if err != nil {
		return err
	}
	extent, err := view.Extent(ctx)
	if err != nil || extent.Entries == 0 {
		return err
	}
	merged, err := f.lastVector(ctx, extent)
	if err != nil {
		return err
	}
	s := search{all: extent.Range(), from: extent.Last, gone: map[geo.CommitLog]geo.Ranges{}, next: map[geo.CommitLog]seen{}}
	for log, at := range merged {
		if err := f.miss(ctx, &s, log, at.Offset); err != nil {
			return err
		}
	}
	if len(s.gone) > 0 {
		if err := f.remove(ctx, &s); err != nil {
			return err
		}
	}
	f.seen = s.next
	return nil
}

// miss notes what a log does not have any more, as far as it was merged.
func (f *forgetting) miss(ctx context.Context, s *search, log geo.CommitLog, merged geo.Offset) error {
	known, gone := f.seen[log], geo.Ranges(nil)
	held, err := f.Holder.Held(ctx, log)
	if errors.Is(err, mirror.ErrNoLog) { // it is being made anew, or was taken out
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

// deleted is what was deleted of a log behind deletion number after, as far as all
// of it was merged: what wasn't may be under way.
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

// search looks for the view's entries that come from places in gone.
type search struct {
	all  geo.Range  // of the view
	from geo.Offset // where to begin; 0: everything is looked at
	gone map[geo.CommitLog]geo.Ranges
	next map[geo.CommitLog]seen

	front   geo.Offset   // all up to it goes
	offsets []geo.Offset // those that go behind it
	stays   bool         // one that was found does
	last    *position    // of the view's last entry, if that goes
}

// remove takes out of the view what s is about.
func (f *forgetting) remove(ctx context.Context, s *search) error {
	ahead := maps.Clone(s.gone) // what was not passed yet
	for e, err := range f.Entries(ctx, f.View, geo.Range{First: max(s.from, s.all.First), Last: s.all.Last}) {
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
		s.judge(e.Offset, v, log)
		maps.DeleteFunc(ahead, func(log geo.CommitLog, gone geo.Ranges) bool {
			if known := s.next[log]; v[log].Offset < known.first {
				known.from = e.Offset
				s.next[log] = known
			}
			return v[log].Offset >= gone[len(gone)-1].Last
		})
	}
	if s.last != nil { // merging goes on from what it says
		if err := f.SetPosition(ctx, s.last.String()); err != nil {
			return err
		}
	}
	return f.Remove(ctx, s.front+1, s.offsets)
}

// judge decides about one entry of the view.
func (s *search) judge(offset geo.Offset, v Vector, log geo.CommitLog) {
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
