package view

import (
	"context"
	"sort"

	"geomq/geo"
)

// scanLimit is the number of entries that are cheaper to read than to skip by a binary search.
const scanLimit = 512

// search finds the view's entries that came from the offsets in gone. Each entry carries the merge position in every
// log, so a binary search finds it.
type search struct {
	gone map[geo.CommitLog]geo.Ranges
	next map[geo.CommitLog]pruned

	front   geo.Offset   // the view is trimmed through here
	offsets []geo.Offset // later offsets to delete
	stays   bool         // an entry that stays has been passed
	last    *position    // position of the last entry to remove
}

// segments splits r into ranges within which merge positions never decrease. They do only where merging was rewound,
// which skips skipMargin offsets.
func (b *Builder) segments(ctx context.Context, r geo.Range) (geo.Ranges, error) {
	missing, err := b.Missing(ctx, r)
	var skipped geo.Ranges
	for _, hole := range missing {
		if hole.Len() >= skipMargin {
			skipped = append(skipped, hole)
		}
	}
	return skipped.Without(r), err
}

// find adds the entries of one segment to s.
func (b *Builder) find(ctx context.Context, s *search, r geo.Range) error {
	var passed Vector
	for r.Len() > 0 {
		wanted := s.wanted(passed)
		if len(wanted) == 0 {
			s.stays = true
			return nil
		}
		from, err := b.seek(ctx, r, wanted)
		if err != nil {
			return err
		}
		s.stays = s.stays || from > r.First
		rest, misses := geo.Range{First: from, Last: r.Last}, 0
		r.First = r.Last + 1
		for e, err := range b.Entries(ctx, b.View, rest) {
			if err != nil {
				return err
			}
			v, log, err := of(e)
			if err == nil {
				passed = v
			}
			if err == nil && s.gone[log].Contains(v[log].Offset) {
				s.add(e.Offset, v)
				misses = 0
				continue
			}
			s.stays = true
			misses++
			if misses > scanLimit {
				r.First = e.Offset + 1
				break
			}
		}
	}
	return nil
}

// wanted returns each log's first offset in gone after the merge position passed.
func (s *search) wanted(passed Vector) map[geo.CommitLog]geo.Offset {
	wanted := map[geo.CommitLog]geo.Offset{}
	for log, gone := range s.gone {
		at := passed[log].Offset
		if i := sort.Search(len(gone), func(i int) bool { return gone[i].Last > at }); i < len(gone) {
			wanted[log] = max(gone[i].First, at+1)
		}
	}
	return wanted
}

// add selects an entry for removal.
func (s *search) add(offset geo.Offset, v Vector) {
	if s.stays {
		s.offsets = append(s.offsets, offset)
	} else {
		s.front = offset
	}
	s.last = &position{offset, v}
}

// seek returns an offset shortly before the first entry in r at which merging has reached any of wanted. It returns
// r.First unless it skips an entry.
func (b *Builder) seek(ctx context.Context, r geo.Range, wanted map[geo.CommitLog]geo.Offset) (geo.Offset, error) {
	// The first entry is tried first, because that is where retention removes entries.
	for middle := r.First; r.Len() > scanLimit/2; middle = r.First + (r.Last-r.First)/2 {
		at, before, err := b.probe(ctx, geo.Range{First: middle, Last: r.Last}, wanted)
		if err != nil {
			return 0, err
		}
		if before {
			r.First = at + 1
		} else {
			r.Last = middle - 1
		}
	}
	return r.First, nil
}

// probe returns the offset of the first entry in r, and reports whether there is one that precedes all of wanted.
func (b *Builder) probe(ctx context.Context, r geo.Range, wanted map[geo.CommitLog]geo.Offset) (at geo.Offset, before bool, err error) {
	for e, err := range b.Entries(ctx, b.View, r) {
		if err != nil {
			return 0, false, err
		}
		v, _, err := of(e)
		before = err == nil
		for log, offset := range wanted {
			before = before && v[log].Offset < offset
		}
		return e.Offset, before, nil
	}
	return 0, false, nil
}
