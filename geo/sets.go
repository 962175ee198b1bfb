package geo

import (
	"cmp"
	"slices"
)

// Minus returns the offsets in all but not in some.
func Minus(all, some Ranges) (left Ranges) {
	for _, r := range all {
		left = append(left, some.Without(r)...)
	}
	return Union(left)
}

// OffsetsOf expands ranges to individual offsets.
func OffsetsOf(ranges Ranges) (offsets []Offset) {
	for _, r := range ranges {
		for o := r.First; o <= r.Last; o++ {
			offsets = append(offsets, o)
		}
	}
	return offsets
}

// RangesOf converts ascending offsets to ranges.
func RangesOf(offsets []Offset) (all Ranges) {
	for _, o := range offsets {
		if n := len(all); n > 0 && all[n-1].Last+1 == o {
			all[n-1].Last = o
			continue
		}
		all = append(all, Range{First: o, Last: o})
	}
	return all
}

// Common returns the offsets in both a and b.
func Common(a, b Ranges) (common Ranges) {
	for _, r := range b {
		common = append(common, a.Intersect(r)...)
	}
	return Union(common)
}

// Union returns the offsets that are in any of the sets. Unlike repeated calls of Ranges.Add, it takes
// O(n log n) time in the number of ranges.
func Union(sets ...Ranges) (union Ranges) {
	all := slices.Concat(sets...)
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.First, b.First) })
	for _, r := range all {
		switch n := len(union); {
		case r.Len() == 0:
		case n > 0 && r.First <= union[n-1].Last+1:
			union[n-1].Last = max(union[n-1].Last, r.Last)
		default:
			union = append(union, r)
		}
	}
	return union
}

// Deleted returns the offsets that the deletions name.
func Deleted(deletions []Deletion) Ranges {
	sets := make([]Ranges, len(deletions))
	for i := range deletions {
		sets[i] = RangesOf(deletions[i].Offsets)
	}
	return Union(sets...)
}
