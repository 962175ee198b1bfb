package cursors

import (
	"errors"

	"github.com/nats-io/nats-server/v2/server/gsl"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

// scanPerReader is the number of new messages for each reader up to which reading their subjects for all readers at once is
// worthwhile.
const scanPerReader = 512

// windowBytes is how much of the log a consumer may pass before the others have their turn. It must fit into the store's cache.
const windowBytes = 4 << 20

// searchWork is about the number of loads that take as long as a search or a count.
const searchWork = 64

// source reads the leader's copy of a part for all its cursors.
type source struct {
	log *part.Checked

	// These are as of the last refresh. removals counts the refreshes that have found entries removed or restored, and revision those
	// after which a count of the entries between first and end is outdated.
	first, end         geo.Offset
	absent             uint64
	removals, revision uint64
	// window is the number of entries that have about windowBytes.
	window geo.Offset
	// firstHole is the first absent offset, or 0 if that is unknown.
	firstHole geo.Offset
	// countedDamage has the damaged offsets that counts have included. Their loss may be recorded at any time.
	countedDamage geo.Ranges

	readers map[*reader]bool // those that are notified of new messages
	filters *gsl.GenericSublist[*reader]

	// unseen is the last offset that was removed before its subject was read.
	unseen geo.Offset

	// work counts the loads, and searchWork for each search.
	work uint64

	loaded *entry.Entry
	keep   func(*entry.Entry) bool // sets loaded
}

func newSource(log *part.Checked) *source {
	s := &source{log: log, readers: map[*reader]bool{}, filters: gsl.NewSublist[*reader]()}
	s.keep = func(e *entry.Entry) bool {
		s.loaded = e
		return false
	}
	s.refresh()
	return s
}

// refresh reads the extent of the log, and notifies the readers of the new messages that match their filters.
func (s *source) refresh() {
	extent := s.log.Extent()
	if extent.First != s.first || extent.Absent != s.absent {
		s.removals++
	}
	switch {
	case extent.Absent != s.absent:
		s.revision++
		s.firstHole = 0
	case extent.Absent > 0 && extent.First != s.first && extent.First > s.firstHole:
		// Retention may have removed as many holes as deletions have added.
		s.revision++
		s.firstHole = 0
		if holes, _ := s.log.Holes(); len(holes) > 0 { // otherwise it stays unknown
			s.firstHole = holes[0].First
		}
	}
	s.first = extent.First
	s.absent = extent.Absent
	s.window = geo.Offset(windowBytes * extent.Entries / max(extent.Bytes, 1))
	scanned := s.end
	s.end = extent.Last
	switch {
	case s.end < scanned:
		for r := range s.readers {
			r.restart()
		}
	case uint64(s.end-scanned) > uint64(scanPerReader*len(s.readers)):
		for r := range s.readers {
			r.fallBehind(scanned)
		}
	case s.end > scanned:
		s.scan(scanned + 1)
	}
}

// scan notifies the readers of the messages from an offset on.
func (s *source) scan(next geo.Offset) {
	err := s.log.Subjects(geo.Range{First: next, Last: s.end}, func(offset geo.Offset, subject string) bool {
		if offset > next {
			s.unseen = offset - 1
		}
		next = offset + 1
		s.filters.Match(subject, func(r *reader) { r.add(offset) })
		return true
	})
	switch {
	case err != nil: // each reader finds out for itself whether it may pass the unreadable entry
		for r := range s.readers {
			r.restart()
		}
	case next <= s.end:
		s.unseen = s.end
	}
}

func (s *source) register(r *reader) {
	s.readers[r] = true
	for _, topic := range r.topics {
		_ = s.filters.Insert(string(topic), r) // the consumer's settings have been validated
	}
}

func (s *source) unregister(r *reader) {
	if !s.readers[r] {
		return
	}
	delete(s.readers, r)
	for _, topic := range r.topics {
		_ = s.filters.Remove(string(topic), r) // register has inserted it
	}
}

// load returns the entry at an offset, which is valid until the next call. If there is none, it returns the offset through
// which entries were removed for a recorded reason. If that is 0 too, the entry is missing or corrupt.
func (s *source) load(offset geo.Offset, form part.Form) (e *entry.Entry, removedThrough geo.Offset) {
	s.work++
	s.loaded = nil
	err := s.log.Store.Read(geo.Range{First: offset, Last: offset}, form, s.keep)
	if s.loaded != nil {
		return s.loaded, 0
	}
	if hole, isHole := errors.AsType[*part.HoleError](err); isHole {
		through, _ := s.log.Pass(hole)                                         // 0 at damage
		if through > 0 && (hole.Corrupt || s.countedDamage.Contains(offset)) { // counts have included this entry
			s.revision++
		}
		return nil, min(through, max(offset, s.end))
	}
	extent := s.log.Extent()
	if err != nil || offset > extent.Last {
		return nil, 0
	}
	return nil, max(offset, extent.First-1)
}

// stored returns the offsets that have an entry according to the store's index, or none if that cannot be read.
func (s *source) stored() geo.Ranges {
	extent := s.log.Extent()
	holes, err := s.log.Holes()
	if err != nil {
		return nil
	}
	return holes.Without(extent.Range)
}

// search searches at least the first offset of r. If that fails, it reports the offset as a hole, which the cursor then examines.
func (s *source) search(topics geo.Topics, r geo.Range) part.Matches {
	s.work += searchWork
	result, err := s.log.Matching(topics, r, searchLimit)
	if err != nil || result.Through < r.First {
		return part.Matches{Through: r.First, Holes: geo.Ranges{{First: r.First, Last: r.First}}}
	}
	return result
}

// mayPass reports whether all holes of a search have a recorded reason, and no count has included them.
func (s *source) mayPass(result *part.Matches) bool {
	trimmed := result.Holes[0].First < s.log.Extent().First
	return !trimmed && !result.Corrupt && len(s.countedDamage) == 0 && s.log.Explains(result.Holes)
}

// count returns the number of messages for topics after an offset, and the last offset that it has considered. It includes the
// offsets that are damaged, because a client that reads until none is left would otherwise miss them.
func (s *source) count(topics geo.Topics, after geo.Offset) (uint64, geo.Offset) {
	s.work += searchWork
	n, through, err := s.log.Count(topics, after)
	damaged, unknown := s.log.Damaged(after)
	if err != nil || unknown != nil { // any offset may match
		all := geo.Range{First: after + 1, Last: s.end}
		s.countedDamage = s.countedDamage.Add(all)
		return all.Len(), s.end
	}
	s.countedDamage = geo.Union(s.countedDamage, damaged)
	return n + damaged.Len(), through
}

// recountDamage makes the readers count again if their counts have included damage.
func (s *source) recountDamage() {
	if len(s.countedDamage) > 0 {
		s.countedDamage = nil
		s.revision++
	}
}
