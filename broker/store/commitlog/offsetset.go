package commitlog

import (
	"slices"
	"sort"

	"geomq/geo"
)

// offsetSet is a set of offsets in which a change copies only the ranges near it. It is a geo.Ranges divided into leaves, none of
// which is empty. Leaves are immutable, so slices.Clone returns a snapshot.
type offsetSet []geo.Ranges

const leafRanges = 32

func newOffsetSet(ranges geo.Ranges) (s offsetSet) {
	if 0 < len(ranges) && len(ranges) < 2*leafRanges {
		return offsetSet{ranges}
	}
	for leaf := range slices.Chunk(ranges, leafRanges) {
		s = append(s, slices.Clone(leaf)) // a leaf must not retain the memory of the others
	}
	return s
}

func (s offsetSet) ranges() geo.Ranges {
	if len(s) == 1 {
		return s[0]
	}
	return slices.Concat(s...)
}

// leavesIn returns the bounds of the leaves that may have offsets of r.
func (s offsetSet) leavesIn(r geo.Range) (from, to int) {
	from = sort.Search(len(s), func(i int) bool { return s[i][len(s[i])-1].Last >= r.First })
	to = sort.Search(len(s), func(i int) bool { return s[i][0].First > r.Last })
	return from, max(from, to)
}

func (s offsetSet) intersect(r geo.Range) (shared geo.Ranges) {
	from, to := s.leavesIn(r)
	for _, leaf := range s[from:to] {
		shared = append(shared, leaf.Intersect(r)...)
	}
	return shared
}

func (s offsetSet) overlaps(r geo.Range) bool {
	from, to := s.leavesIn(r)
	return slices.ContainsFunc(s[from:to], func(leaf geo.Ranges) bool { return overlaps(leaf, r) })
}

func (s *offsetSet) add(r geo.Range) {
	from, to := s.leavesIn(geo.Range{First: r.First - 1, Last: r.Last + 1}) // ranges that touch are joined
	if from == to && len(*s) > 0 {
		from = max(from-1, 0)
		to = from + 1
	}
	changed := (*s)[from:to].ranges().Add(r)
	*s = slices.Replace(*s, from, to, newOffsetSet(changed)...)
}

func (s *offsetSet) remove(offsets ...geo.Range) {
	if len(offsets) == 0 {
		return
	}
	from, to := s.leavesIn(geo.Range{First: offsets[0].First, Last: offsets[len(offsets)-1].Last})
	changed := geo.Minus((*s)[from:to].ranges(), offsets)
	*s = slices.Replace(*s, from, to, newOffsetSet(changed)...)
}

func overlaps(ranges geo.Ranges, r geo.Range) bool {
	i := ranges.Search(r.First)
	return i < len(ranges) && ranges[i].Intersect(r).Len() > 0
}
