package mirror

import (
	"geomq/geo"
)

// holes is one side's knowledge of the offsets that have no entry. Neither side trusts the other: the source explains
// holes from its own records, and the sink verifies them against its own.
type holes struct {
	// compacted means that any offset may be a hole.
	compacted bool
	skipped   geo.Ranges // between epochs
	deleted   Offsets
	gaps      geo.Ranges // accepted as lost by the sink's operator
}

// explain splits the front of r into known holes with their reasons. left is the rest of r from the first unexplained
// offset, which is not examined further; it is empty if all of r is explained.
func (h *holes) explain(r geo.Range) (known []Hole, left geo.Range) {
	for left = r; left.Len() > 0; {
		hole := h.front(left)
		if hole.Range().Len() == 0 {
			break
		}
		known = append(known, hole)
		left.First = hole.Last + 1
	}
	return known, left
}

// covers reports whether all of r is known to be a hole.
func (h *holes) covers(r geo.Range) bool {
	_, left := h.explain(r)
	return left.Len() == 0
}

// front returns the longest hole that is a prefix of r.
func (h *holes) front(r geo.Range) Hole {
	if h.compacted {
		return Hole{First: r.First, Last: r.Last, Why: WhyCompacted}
	}
	if s := from(h.skipped, r); s.Len() > 0 {
		return Hole{First: s.First, Last: s.Last, Why: WhyEpochs}
	}
	if s := h.deleted.run(r); s.Len() > 0 {
		return Hole{First: s.First, Last: s.Last, Why: WhyDeletion}
	}
	s := from(h.gaps, r)
	return Hole{First: s.First, Last: s.Last, Why: WhyAccepted}
}

// from returns the prefix of r that is in set, which may be empty.
func from(set geo.Ranges, r geo.Range) geo.Range {
	for _, s := range set {
		if s.Contains(r.First) {
			return geo.Range{First: r.First, Last: min(s.Last, r.Last)}
		}
	}
	return geo.Range{First: r.First, Last: r.First - 1}
}

// add records a deletion.
func (h *holes) add(d *geo.Deletion) {
	for _, o := range d.Offsets {
		h.deleted.add(o)
	}
}

// count returns how many offsets of r are known holes, ignoring compaction.
func (h *holes) count(r geo.Range) uint64 {
	sure := h.skipped
	for _, gap := range h.gaps {
		sure = sure.Add(gap)
	}
	n := sure.Intersect(r).Len()
	for _, rest := range sure.Without(r) {
		n += h.deleted.count(rest)
	}
	return n
}
