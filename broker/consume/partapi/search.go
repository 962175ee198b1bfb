package partapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// pageBytes is the size after which a page takes no further entry, and maxPageEntries limits their number.
	pageBytes      = 256 << 10
	maxPageEntries = 1024
	// nearOffsets is the number of offsets that a search reads before it consults the index, which is slow for a wildcard.
	nearOffsets = 256
	// maxScanned limits the subjects that are read for one page.
	maxScanned = 1 << 18
	// visitInterval is the number of subjects between two calls of Copy.visited.
	visitInterval = 4096
)

// searcher executes one query on a Copy.
type searcher struct {
	*part.Checked
	copy *Copy
}

func (s *searcher) search(q *Search) (page Page, err error) {
	extent := s.Extent()
	r := geo.Range{First: max(q.After+1, extent.First), Last: extent.Last}
	if q.Through > 0 {
		r.Last = min(r.Last, q.Through)
	}
	if q.After >= r.Last || r.First > r.Last {
		return Page{Through: max(q.After, r.Last), Complete: true}, nil
	}
	if len(q.Topics) == 0 || q.Topics.Covers(">") {
		page, err = s.read(geo.Ranges{r}, q)
	} else {
		page, err = s.filter(r, q)
	}
	page.Complete = page.Through >= r.Last
	return page, err
}

// filter returns a page of the entries in r that match the topics of a search.
func (s *searcher) filter(r geo.Range, q *Search) (Page, error) {
	scan := scan{searcher: s, topics: q.Topics, limit: min(q.Limit, maxPageEntries), through: r.First - 1}
	scanErr := scan.run(r.Last)
	if damage, ok := errors.AsType[*part.DamageError](scanErr); ok {
		scan.through = damage.Offset - 1
	}
	page, err := s.load(scan.found, q)
	if err != nil || !page.Complete {
		return page, err
	}
	page.Through = scan.through
	return page, scanErr
}

// load returns a page of the entries at ascending offsets.
func (s *searcher) load(offsets []geo.Offset, q *Search) (Page, error) {
	if len(offsets) == 0 {
		return Page{Complete: true}, nil
	}
	page, err := s.read(geo.RangesOf(offsets), q)
	page.Complete = page.Through >= offsets[len(offsets)-1]
	return page, err
}

// read returns a page of the entries in some ranges.
func (s *searcher) read(ranges geo.Ranges, q *Search) (page Page, err error) {
	size := 0
	full := false
	add := func(e *entry.Entry) bool {
		if q.StampsOnly {
			page.Entries = append(page.Entries, entry.Entry{Offset: e.Offset, Time: e.Time, Kept: e.Kept})
		} else {
			page.Entries = append(page.Entries, e.Clone())
		}
		page.Through = e.Offset
		size += e.Size()
		full = size >= pageBytes || len(page.Entries) >= q.Limit
		return !full
	}
	for _, r := range ranges {
		page.Through = r.First - 1
		err := s.Read(r, q.Form, add)
		if damage, ok := errors.AsType[*part.DamageError](err); ok {
			page.Through = damage.Offset - 1
		}
		if err != nil || full {
			return page, err
		}
		page.Through = r.Last
	}
	return page, nil
}

// scan finds the offsets of matching entries.
type scan struct {
	*searcher
	topics geo.Topics
	limit  int

	found   []geo.Offset
	through geo.Offset // the last offset that has been considered
	scanned int
}

func (s *scan) stopped() bool { return len(s.found) >= s.limit || s.scanned >= maxScanned }

func (s *scan) run(last geo.Offset) error {
	err := s.readTo(min(last, s.through+nearOffsets))
	for err == nil && !s.stopped() && s.through < last {
		span := s.NextSpan(s.topics, geo.Range{First: s.through + 1, Last: last})
		if span.Len() == 0 {
			return s.skipTo(last)
		}
		if err := s.skipTo(span.First - 1); err != nil {
			return err
		}
		err = s.readTo(span.Last)
	}
	return err
}

// readTo reads the subjects up to an offset.
func (s *scan) readTo(last geo.Offset) error {
	err := s.Subjects(geo.Range{First: s.through + 1, Last: last}, func(offset geo.Offset, subject string) bool {
		s.through = offset
		s.scanned++
		if s.scanned%visitInterval == 0 {
			s.copy.visited(offset)
		}
		if s.topics.Matches(subject) {
			s.found = append(s.found, offset)
		}
		return !s.stopped()
	})
	if err == nil && !s.stopped() {
		s.through = max(s.through, last)
	}
	return err
}

// skipTo passes offsets at which the index has no matching entry.
func (s *scan) skipTo(last geo.Offset) error {
	if err := s.checkMissing(geo.Range{First: s.through + 1, Last: last}); err != nil {
		return err
	}
	s.through = max(s.through, last)
	return nil
}

// checkMissing returns a *part.DamageError if the index has forgotten the subject of an entry in r, so that it might match. That
// happens to a missing entry, and to a corrupt one after a search has failed to find it.
func (s *searcher) checkMissing(r geo.Range) error {
	if r.Len() == 0 {
		return nil
	}
	for _, suspect := range s.copy.memo.suspectsIn(r) {
		if err := s.Subjects(suspect, func(geo.Offset, string) bool { return true }); err != nil {
			return err
		}
	}
	damaged, err := s.Damaged(r.First - 1)
	if err != nil || len(damaged) == 0 || damaged[0].First > r.Last {
		return err
	}
	_, err = s.Pass(&part.HoleError{Offsets: damaged[0]}) // reports it
	return err
}

// checkCorrupt returns a *part.DamageError if an entry in the ranges is corrupt. The index may have a wrong subject for it.
func (s *searcher) checkCorrupt(ctx context.Context, ranges geo.Ranges) error {
	for _, r := range ranges {
		for r.Len() > 0 {
			step := r
			n := 0
			err := s.Subjects(r, func(offset geo.Offset, _ string) bool {
				n++
				if n == visitInterval {
					step.Last = offset
					s.copy.visited(offset)
				}
				return n < visitInterval
			})
			if err != nil {
				return err
			}
			s.copy.memo.addVerified(step)
			if ctx.Err() != nil {
				return fmt.Errorf("check the entries of %s after offset %d: %w", s.copy.id, step.Last, ctx.Err())
			}
			r.First = step.Last + 1
		}
	}
	return nil
}

// offsetAt is like OffsetAt, but fails if the entry before the result is damaged, because its time is unknown.
func (s *searcher) offsetAt(t time.Time) (geo.Offset, error) {
	offset := s.OffsetAt(t)
	before := geo.Range{First: offset - 1, Last: offset - 1}
	if before.Last < s.Extent().First {
		return offset, nil
	}
	isStored := false
	note := func(geo.Offset, string) bool {
		isStored = true
		return true
	}
	if err := s.Subjects(before, note); err != nil || isStored {
		return offset, err
	}
	holes, err := s.Holes()
	if err != nil {
		return 0, err
	}
	for _, hole := range holes {
		if hole.First <= before.Last && before.Last <= hole.Last {
			before.First = max(hole.First-1, 1)
		}
	}
	return offset, s.Subjects(before, note)
}

// last returns a page with the newest matching entry, if there is one.
func (s *searcher) last(ctx context.Context, q *Search) (Page, error) {
	end := s.Extent().Last
	span := s.Span(q.Topics) // first, because a store may narrow it when it does not find a corrupt entry
	offset, err := s.Last(q.Topics)
	if err != nil {
		return Page{}, err
	}
	if err := s.checkMissing(geo.Range{First: offset + 1, Last: end}); err != nil {
		return Page{}, err
	}
	newer := geo.Range{First: max(offset+1, span.First), Last: min(span.Last, end)}
	if err := s.checkCorrupt(ctx, s.unverified(newer)); err != nil || offset == 0 {
		return Page{}, err
	}
	page, err := s.load([]geo.Offset{offset}, q)
	if err != nil || len(page.Entries) > 0 {
		return page, err
	}
	return s.lastInScan(ctx, q) // the entry has just been removed, or it is corrupt and its loss has been recorded
}

// lastInScan is like last, but reads the subjects backwards instead of relying on the index.
func (s *searcher) lastInScan(ctx context.Context, q *Search) (Page, error) {
	span := s.Span(q.Topics)
	first := max(s.Extent().First, span.First)
	for last := span.Last; last >= first; last -= min(last, visitInterval) {
		var found []geo.Offset
		step := geo.Range{First: last - min(last-first, visitInterval-1), Last: last}
		err := s.Subjects(step, func(offset geo.Offset, subject string) bool {
			if q.Topics.Matches(subject) {
				found = []geo.Offset{offset}
			}
			return true
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return Page{}, err
		}
		page, err := s.load(found, q)
		switch {
		case err != nil || len(page.Entries) > 0:
			return page, err
		case len(found) > 0: // a newer entry of a compacted log may have replaced it
			return s.last(ctx, q)
		}
	}
	return Page{}, nil
}

func (s *searcher) unverified(r geo.Range) geo.Ranges {
	if r.Len() == 0 {
		return nil
	}
	return s.copy.memo.unverified(r)
}

// lastOfEach returns the newest offset up to q.Through of each matching subject. It returns one more than q.Limit if there are
// too many.
func (s *searcher) lastOfEach(ctx context.Context, q *Search) ([]geo.Offset, error) {
	end := s.Extent().Last
	span := s.Span(q.Topics)
	offsets, err := s.LastOfEach(q.Topics, q.Through)
	if err != nil || len(offsets) > q.Limit {
		return offsets[:min(len(offsets), q.Limit+1)], err
	}

	// Damage before the oldest result matters only if it may be the newest entry of a subject without a result.
	missing := geo.Range{First: 1, Last: min(q.Through, end)}
	corrupt := geo.Range{First: span.First, Last: min(span.Last, missing.Last)}
	if len(offsets) > 0 && len(offsets) == s.countSubjects(q.Topics) {
		corrupt.First = offsets[0]
	}
	hasWildcard := slices.ContainsFunc(q.Topics, func(t geo.Topic) bool { return !server.IsValidLiteralSubject(string(t)) })
	if !hasWildcard && len(offsets) == len(q.Topics) {
		missing.First = offsets[0]
	}
	if err := s.checkMissing(missing); err != nil {
		return nil, err
	}
	if q.Through < end { // the store has then searched the entries, and not only its index
		return offsets, s.checkCorrupt(ctx, geo.Ranges{corrupt})
	}
	return offsets, s.checkCorrupt(ctx, s.unverified(corrupt))
}

func (s *searcher) countSubjects(topics geo.Topics) int {
	subjects := map[string]bool{}
	for _, topic := range topics {
		for subject := range s.CountBySubject(topic) {
			subjects[subject] = true
		}
	}
	return len(subjects)
}
