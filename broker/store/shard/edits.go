package shard

import (
	"slices"

	"geomq/geo"
)

// maxEdits limits the Edits of a part.
const maxEdits = 16

// Edit says that entries among some offsets have been deleted or restored, by the WAL's entry with an index or by earlier ones.
type Edit struct {
	Index   uint64
	Offsets geo.Range
}

// Edits has all edits of a part, oldest first. Elsewhere, a copy that is behind has the same entries as a current one. So it need
// not compare those offsets when it catches up, and it can repair them for its peers.
type Edits []Edit

// with returns e and a later edit. If there are too many, the oldest two become one.
func (e Edits) with(index uint64, first, last geo.Offset) Edits {
	edits := slices.Concat(e, Edits{{Index: index, Offsets: geo.Range{First: first, Last: last}}})
	if len(edits) <= maxEdits {
		return edits
	}
	oldest := edits[0].Offsets
	next := &edits[1].Offsets
	next.First = min(next.First, oldest.First)
	next.Last = max(next.Last, oldest.Last)
	return edits[1:]
}

// After returns the offsets that may have been edited after an index.
func (e Edits) After(index uint64) (offsets geo.Ranges) {
	for _, edit := range e {
		if edit.Index > index {
			offsets = offsets.Add(edit.Offsets)
		}
	}
	return offsets
}

// lastIndex returns an index after which none of some offsets has been edited.
func (e Edits) lastIndex(offsets geo.Range) uint64 {
	for _, edit := range slices.Backward(e) {
		if edit.Offsets.Intersect(offsets).Len() > 0 {
			return edit.Index
		}
	}
	return 0
}
