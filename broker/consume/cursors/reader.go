package cursors

import (
	"slices"
	"sync"

	"geomq/geo"
	"geomq/geo/group"
)

// maxMatches limits the ranges of matching offsets that a reader remembers.
const maxMatches = 64

// positionBudget limits the messages that are loaded to examine a cursor's holes, during which the part serves no members.
const positionBudget = 10_000

// reader finds the messages of one cursor. Its methods take the last offset that the cursor has passed, which must not
// decrease without a call of reset.
type reader struct {
	source *source
	topics geo.Topics
	wake   func() // called when there may be a new message

	// While the reader is registered, every message for it up to the source's end is in unknown or in matches, which follow that.
	unknown geo.Range
	matches geo.Ranges
	passed  geo.Offset // the cursor's last offset; matches may lack the messages through it
	// unseen is the last offset that the reader has ruled out without reading its subject. A match may have been removed there.
	unseen geo.Offset

	// If counted is set, backlog is the number of messages for the cursor. The count itself has included those through
	// countedThrough, when the source had these values of first and deleted.
	counted        bool
	backlog        uint64
	countedThrough geo.Offset
	first          geo.Offset
	deleted        int
}

// reset discards what the reader knows, and sets its filter.
func (r *reader) reset(topics geo.Topics) {
	r.source.unregister(r)
	r.topics = topics
	if len(topics) == 0 {
		r.topics = geo.Topics{">"}
	}
}

// selects reports whether a message is for the cursor.
func (r *reader) selects(subject string) bool { return r.topics.Matches(subject) && !isFiller(subject) }

// add records a new message that matches the filter.
func (r *reader) add(offset geo.Offset) {
	n := len(r.matches)
	switch {
	case n > 0 && r.matches[n-1].Last == offset: // it matches two topics
		return
	case n > 0 && r.matches[n-1].Last == offset-1:
		r.matches[n-1].Last = offset
	default:
		r.matches = append(r.matches, geo.Range{First: offset, Last: offset})
	}
	if len(r.matches) > maxMatches {
		r.unknown.First = min(r.unknown.First, r.matches[0].First)
		r.unknown.Last = r.matches[0].Last
		r.matches = r.matches[1:]
	}
	if offset > r.countedThrough {
		r.backlog++
	}
	r.wake()
}

// distrust makes the reader load all offsets up to through.
func (r *reader) distrust(through geo.Offset) {
	r.unknown = geo.Range{First: 1, Last: through}
	r.matches = nil
	r.counted = false
	r.wake()
}

// next returns the first offset after last that may have a message for the cursor, or false if there is none.
func (r *reader) next(last geo.Offset) (geo.Offset, bool) {
	r.passed = last
	if !r.source.readers[r] {
		r.unknown = geo.Range{First: r.source.end + 1}
		if r.source.mayMatch(r.topics, last) {
			r.unknown = geo.Range{First: 1, Last: r.source.end}
		} else {
			r.unseen = r.source.end
		}
		r.matches = nil
		r.counted = false
		r.source.register(r)
	}
	if offset := max(last+1, r.unknown.First); offset <= r.unknown.Last {
		return offset, true
	}
	for len(r.matches) > 0 && r.matches[0].Last <= last {
		r.matches = r.matches[1:]
	}
	if len(r.matches) == 0 {
		return 0, false
	}
	return max(last+1, r.matches[0].First), true
}

// matchesIn returns the offsets of the reader's messages in a range, or false if it does not know all of them.
func (r *reader) matchesIn(offsets geo.Range) (geo.Ranges, bool) {
	if offsets.First <= max(r.passed, r.unknown.Last) || r.source.deleted > 0 {
		return nil, false
	}
	offsets.First = max(offsets.First, r.source.first)
	return slices.Clone(r.matches.Intersect(offsets)), true
}

// pending returns the number of messages for the cursor after last.
func (r *reader) pending(last geo.Offset) uint64 {
	s := r.source
	next, found := r.next(last)
	trimmed := s.first != r.first && max(s.first, r.first) > next
	switch {
	case !found:
		r.backlog = 0
		r.countedThrough = max(s.end, last)
		r.counted = true
	case !r.counted || trimmed || s.deleted != r.deleted:
		var err error
		r.backlog, r.countedThrough, err = s.count(r.topics, next-1)
		if err != nil { // a file is damaged, so any offset may match
			r.backlog = uint64(s.end - last)
			r.countedThrough = s.end
		}
		r.counted = true
	}
	r.first = s.first
	r.deleted = s.deleted
	return r.backlog
}

// undelivered returns the first offsets in gaps that may have a message for the cursor, at most limit. After positionBudget it
// rules out only removed entries. The cursor drops the holes of other subjects when they are due.
func (r *reader) undelivered(gaps group.Position, limit int) (offsets []geo.Offset, _ error) {
	budget := positionBudget
	stored := sync.OnceValue(r.source.stored)
	for _, gap := range gaps {
		for offset := gap.First; offset <= gap.Last && len(offsets) < limit; offset++ {
			budget--
			if budget < 0 && stored().Contains(offset) {
				offsets = append(offsets, offset)
				continue
			}
			m, removedThrough := r.source.load(offset)
			if removedThrough > 0 {
				offset = removedThrough
			} else if m == nil || r.selects(m.Subject) {
				offsets = append(offsets, offset)
			}
		}
	}
	return offsets, nil
}
