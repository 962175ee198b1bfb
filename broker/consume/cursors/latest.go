package cursors

import (
	"slices"

	"geomq/geo"
)

// latestOffsets has the messages with which the deliver policy last_per_subject begins. They follow from the log, so only the offset
// at which the consumer was created is stored.
type latestOffsets struct {
	through geo.Offset // 0 for other policies
	found   bool
	offsets []geo.Offset // ascending
}

// findLatest searches the last message of each subject, unless the cursor has passed them. Any damaged entry may be such a message, so
// it returns the first one instead, or 0.
func (r *reader) findLatest(last geo.Offset) (damaged geo.Offset) {
	l, log := &r.latest, r.source.log
	if l.found || last >= l.through {
		return 0
	}
	ranges, err := log.Damaged(last)
	if err == nil && len(ranges) > 0 && ranges[0].First <= l.through {
		return ranges[0].First
	}
	if err == nil {
		l.offsets, err = log.LastOfEach(r.topics, l.through)
	}
	if err != nil {
		return last + 1
	}
	l.found = true
	r.counted = false
	return 0
}

// next returns the first of the offsets after last. Until they are found, that may be any.
func (l *latestOffsets) next(last geo.Offset) (geo.Offset, bool) {
	if !l.found {
		return last + 1, true
	}
	at, _ := slices.BinarySearch(l.offsets, last+1)
	l.offsets = l.offsets[at:]
	if len(l.offsets) == 0 {
		l.offsets = nil
		return 0, false
	}
	return l.offsets[0], true
}

// count returns the number of the offsets after last that still have their entry. Until they are found, it is at least 1.
func (l *latestOffsets) count(s *source, last geo.Offset) (n uint64) {
	if last >= l.through {
		return 0
	}
	if !l.found {
		return 1
	}
	stored := s.stored()
	damaged, _ := s.log.Damaged(last) // the cursor waits at those
	for _, offset := range l.offsets {
		if offset > last && (stored.Contains(offset) || damaged.Contains(offset)) {
			n++
		}
	}
	return n
}
