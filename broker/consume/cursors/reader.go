package cursors

import (
	"sync"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/group"
)

const (
	// maxMatches limits the ranges of new matching offsets that a reader remembers.
	maxMatches = 64
	// searchLimit is the number of messages that a reader finds in a backlog at a time.
	searchLimit = 256
)

// positionBudget limits the messages that are loaded to examine a cursor's holes, during which the part serves no members.
const positionBudget = 10_000

// reader finds the messages of one cursor. Its methods take the last offset that the cursor has passed, which must not
// decrease without a call of reset.
type reader struct {
	source *source
	topics geo.Topics
	wake   func() // called when there may be a new message
	latest latestOffsets

	// While the reader is registered, every message for it up to the source's end is in one of these, which follow each other.
	found   geo.Ranges // by a search; includes the holes that the cursor must examine
	unknown geo.Range  // yet to be searched
	matches geo.Ranges // among the new messages
	passed  geo.Offset // the cursor's last offset; the messages through it may be missing from them
	// unseen is the last offset that the reader has ruled out without reading its subject. A match may have been removed there.
	unseen geo.Offset

	// If counted is set, backlog is the number of messages for the cursor. The count itself has included those through
	// countedThrough, when the source had these values of first and revision. If behind is set, backlog has no later ones.
	counted, behind bool
	backlog         uint64
	countedThrough  geo.Offset
	first           geo.Offset
	revision        uint64
}

// reset discards what the reader knows, and sets its filter. Up to latest, it finds only the last message of each subject.
func (r *reader) reset(topics geo.Topics, latest geo.Offset) {
	r.source.unregister(r)
	r.topics = topics
	if len(topics) == 0 {
		r.topics = geo.Topics{">"}
	}
	r.latest = latestOffsets{through: latest}
	r.counted = false
}

// restart makes the reader search the log again.
func (r *reader) restart() {
	r.source.unregister(r)
	r.wake()
}

// fallBehind notifies the reader that the messages after an offset will not be added. One that is still loading a backlog continues
// with those, because searching and counting from its position would take longer the further it is behind.
func (r *reader) fallBehind(scanned geo.Offset) {
	if r.passed >= r.unknown.Last {
		r.restart()
		return
	}
	r.unknown.Last = r.source.end
	r.matches = nil
	if !r.behind {
		r.behind = true
		r.countedThrough = max(r.countedThrough, scanned)
	}
	r.wake()
}

// selects reports whether a message is for the cursor.
func (r *reader) selects(subject []byte) bool {
	return r.topics[0] == ">" || r.topics.Matches(string(subject))
}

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
	if offset > r.countedThrough && !r.behind {
		r.backlog++
	}
	r.wake()
}

// next returns the first offset after last that may have a message for the cursor, or false if there is none.
func (r *reader) next(last geo.Offset) (geo.Offset, bool) {
	from := max(last, r.latest.through)
	r.passed = from
	if !r.source.readers[r] {
		r.register()
	}
	if last < from {
		r.unseen = max(r.unseen, from)
		if offset, found := r.latest.next(last); found {
			return offset, true
		}
	}
	r.found = r.found[r.found.Search(from+1):]
	if len(r.found) > 0 {
		return max(from+1, r.found[0].First), true
	}
	r.found = nil
	if offset := max(from+1, r.unknown.First); offset <= r.unknown.Last {
		return offset, true
	}
	r.matches = r.matches[r.matches.Search(from+1):]
	if len(r.matches) > 0 {
		return max(from+1, r.matches[0].First), true
	}
	return 0, false
}

func (r *reader) register() {
	r.found = nil
	r.unknown = geo.Range{First: 1, Last: r.source.end}
	r.matches = nil
	r.counted = false
	r.source.register(r)
}

// mustSearch reports whether a result of next is merely the first offset that has not been searched.
func (r *reader) mustSearch(offset geo.Offset) bool {
	return r.unknown.Contains(offset) && offset > r.latest.through && r.topics[0] != ">"
}

// search finds some of the messages from an unknown offset on. It passes at least that offset.
func (r *reader) search(from geo.Offset) {
	result := r.source.search(r.topics, geo.Range{First: from, Last: r.unknown.Last})
	r.found = result.Offsets
	r.unknown.First = result.Through + 1
	switch holes := result.Holes; {
	case len(holes) > searchLimit && r.source.mayPass(&result): // each cursor would otherwise examine every deletion
		r.unseen = max(r.unseen, holes[len(holes)-1].Last)
	case len(holes) > 0:
		r.found = geo.Union(r.found, holes)
	}
}

// passRemoved notifies the reader that its cursor has passed offsets without entries. If retention has removed them since the last count,
// pending could no longer detect that the backlog includes them.
func (r *reader) passRemoved(through geo.Offset) {
	if through >= r.first && through < r.source.log.Extent().First {
		r.counted = false
	}
}

// pending returns the number of messages for the cursor after last.
func (r *reader) pending(last geo.Offset) uint64 {
	s := r.source
	next, found := r.next(last)
	trimmed := r.backlog > 0 && s.first != r.first && max(s.first, r.first) > next
	switch {
	case !found:
		r.backlog = 0
		r.countedThrough = max(s.end, last)
	case !r.counted || trimmed || s.revision != r.revision:
		r.backlog, r.countedThrough = s.count(r.topics, max(next-1, r.latest.through))
		r.backlog += r.latest.count(s, last)
	case r.behind:
		var more uint64
		more, r.countedThrough = s.count(r.topics, r.countedThrough)
		r.backlog += more
	}
	// The store's index of subjects may still count a damaged entry.
	r.backlog = min(r.backlog, geo.Range{First: last + 1, Last: max(s.end, r.countedThrough)}.Len())
	r.counted = true
	r.behind = false
	r.first = s.first
	r.revision = s.revision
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
			e, removedThrough := r.source.load(offset, part.Escaped)
			if removedThrough > 0 {
				offset = removedThrough
			} else if e == nil || r.selects(e.Subject) {
				offsets = append(offsets, offset)
			}
		}
	}
	return offsets, nil
}
