package dedupe

import (
	"cmp"
	"slices"
	"sort"

	"geomq/geo"
	"geomq/geo/group"
)

const (
	// MaxRanges limits the ranges of processed offsets before a group's committed offset. The oldest are forgotten.
	MaxRanges = 1024
	// maxAllRanges includes those after it, so that the evidence fits into one message.
	maxAllRanges = 4096
	// maxSkipped limits the ranges of skipped offsets likewise, and maxFilters the filters.
	maxSkipped = 256
	maxFilters = 3
)

// Processed states that a group has processed every message at Offsets whose subject matches Topics.
type Processed struct {
	Topics  geo.Topics     `json:"topics"`
	Offsets group.Position `json:"offsets"`
}

// Contains reports whether the statement covers a message.
func (p Processed) Contains(offset geo.Offset, subject string) bool {
	return p.Offsets.Contains(offset) && p.Topics.Matches(subject)
}

// Evidence records what one incarnation of a group has done with the messages of one part.
type Evidence struct {
	// Processed has a statement for each of the group's recent filters, the newest first.
	Processed []Processed `json:"processed,omitempty"`
	// SkippedCopies has the offsets that the group has skipped as copies. They are not processed.
	SkippedCopies group.Position `json:"copies,omitempty"`
}

// EvidenceOf returns the Evidence that consists of one statement, which may be empty.
func EvidenceOf(p Processed) Evidence {
	if len(p.Offsets) == 0 {
		return Evidence{}
	}
	return Evidence{Processed: []Processed{p}}
}

// HasProcessed reports whether the group is known to have processed a message.
func (e Evidence) HasProcessed(offset geo.Offset, subject string) bool {
	return slices.ContainsFunc(e.Processed, func(p Processed) bool { return p.Contains(offset, subject) })
}

// LastProcessed returns the highest processed offset, or 0.
func (e Evidence) LastProcessed() geo.Offset {
	if len(e.Processed) == 0 {
		return 0
	}
	return e.Processed[0].Offsets.Last()
}

// Combine returns the union of e and other, and whether that differs from e. floor is the group's committed offset. Most gaps after it
// are messages in flight, and will close, so they do not count against MaxRanges.
func (e Evidence) Combine(other Evidence, floor geo.Offset) (_ Evidence, changed bool) {
	if len(other.Processed) == 0 && len(other.SkippedCopies) == 0 {
		return e, false
	}
	all := slices.Clone(e.Processed)
	for _, p := range other.Processed {
		at := slices.IndexFunc(all, func(known Processed) bool { return slices.Equal(known.Topics, p.Topics) })
		if at < 0 {
			at = len(all)
			all = append(all, Processed{Topics: p.Topics})
		}
		offsets := all[at].Offsets.Union(p.Offsets)
		committed := sort.Search(len(offsets), func(i int) bool { return offsets[i].First > floor })
		all[at].Offsets = offsets[max(committed-MaxRanges, len(offsets)-maxAllRanges, 0):]
	}
	slices.SortFunc(all, func(a, b Processed) int {
		return cmp.Or(cmp.Compare(b.Offsets.Last(), a.Offsets.Last()), slices.Compare(a.Topics, b.Topics))
	})
	skipped := e.SkippedCopies.Union(other.SkippedCopies)
	next := Evidence{Processed: all[:min(len(all), maxFilters)], SkippedCopies: skipped[max(len(skipped)-maxSkipped, 0):]}
	return next, !next.equal(e)
}

func (e Evidence) equal(other Evidence) bool {
	same := func(a, b Processed) bool {
		return slices.Equal(a.Topics, b.Topics) && slices.Equal(a.Offsets, b.Offsets)
	}
	return slices.EqualFunc(e.Processed, other.Processed, same) && slices.Equal(e.SkippedCopies, other.SkippedCopies)
}

// EncodedSize estimates the length of the JSON encoding.
func (e Evidence) EncodedSize() int {
	const perRange = 10
	size := perRange * len(e.SkippedCopies)
	for _, p := range e.Processed {
		size += len(p.Topics.String()) + perRange*len(p.Offsets)
	}
	return size
}
