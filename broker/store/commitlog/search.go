package commitlog

import (
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
)

// search is a walk over the entries that match a filter.
type search struct {
	walk
	filter *chunk.Filter
	// strict makes damage an error.
	strict bool
}

// newSearch returns a search that skips the segments and chunks whose summaries exclude the topics.
func (l *Log) newSearch(topics geo.Topics) *search {
	s := &search{filter: chunk.NewFilter(topics), strict: l.config.Load().History > 0}
	s.walk = walk{log: l, detail: chunk.Subjects, summaries: !s.filter.MatchesAll(), skip: s.excludes}
	return s
}

func (s *search) excludes(v *view) bool {
	return v.isEmpty() || v.summary.Excludes(s.filter)
}

// each calls match for the matching entries of each chunk, in ascending order, until done is true after a chunk.
func (s *search) each(r geo.Range, match func(offset geo.Offset, subject string), done func() bool) error {
	var damage error
	err := s.run(r, func(v *view) bool {
		if v.damage != nil && s.strict {
			damage = v.corruption()
			return false
		}
		for i := range v.entries(v.Range) {
			if subject := v.chunk.Subject(i); s.filter.Matches(subject) {
				match(v.chunk.Offset(i), subject)
			}
		}
		return !done()
	})
	if damage != nil {
		return damage
	}
	return s.log.wrap("search", err)
}

func never() bool { return false }

func (r *reader) Count(topics geo.Topics, after geo.Offset) (n uint64, through geo.Offset, err error) {
	through = r.log.Last()
	s := r.log.newSearch(topics)
	s.skip = func(v *view) bool {
		matching, known := countWithoutReading(v, s.filter)
		if known {
			n += matching
			return true
		}
		run := s.indexedRun(v, through)
		if run != nil {
			n += run.index.Count(s.filter, run.Range, run.hidden)
			v.Last = run.Last // the walk continues after the run
		}
		return run != nil
	}
	err = s.each(geo.Range{First: min(after, through) + 1, Last: through}, func(geo.Offset, string) { n++ }, never)
	return n, through, err
}

func countWithoutReading(v *view, f *chunk.Filter) (n uint64, known bool) {
	if f.MatchesAll() && v.counted {
		return uint64(v.live.Entries), true
	}
	n, known = v.summary.Count(f)
	switch {
	case !known:
		return 0, false
	case n == 0, v.whole:
		return n, true
	case n < uint64(v.stats.Entries):
		return 0, false
	case v.counted: // every entry matches
		return uint64(v.live.Entries), true
	case v.isChunk():
		return v.present().Len(), true
	}
	return 0, false
}

func (r *reader) CountBySubject(topic geo.Topic) map[string]uint64 {
	counts := map[string]uint64{}
	s := r.log.newSearch(geo.Topics{topic})
	s.strict = false
	s.summaries = true
	s.skip = func(v *view) bool {
		summarized, known := v.summary.Subjects(s.filter)
		if !known || (len(summarized) > 0 && !v.whole) {
			return false
		}
		for subject, n := range summarized {
			counts[subject] += n
		}
		return true
	}
	// The interface has no way to report an error. The counts then describe the entries before it.
	_ = s.each(r.log.retained(), func(_ geo.Offset, subject string) { counts[strings.Clone(subject)]++ }, never)
	return counts
}

func (r *reader) Last(topics geo.Topics) (last geo.Offset, err error) {
	s := r.log.newSearch(topics)
	s.backward = true
	err = s.each(r.log.retained(), func(offset geo.Offset, _ string) { last = offset }, func() bool { return last > 0 })
	return last, err
}

func (r *reader) LastOfEach(topics geo.Topics, through geo.Offset) ([]geo.Offset, error) {
	newest := map[string]geo.Offset{}
	s := r.log.newSearch(topics)
	s.backward = true
	s.summaries = true
	s.skip = func(v *view) bool {
		summarized, known := v.summary.Subjects(s.filter)
		maps.DeleteFunc(summarized, func(subject string, _ uint64) bool { return newest[subject] > 0 })
		return known && len(summarized) == 0
	}
	note := func(offset geo.Offset, subject string) {
		if offset > newest[subject] {
			newest[strings.Clone(subject)] = offset
		}
	}
	foundAll := func() bool { return s.filter.IsLiteral() && len(newest) == len(topics) }
	if err := s.each(geo.Range{First: 1, Last: through}, note, foundAll); err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Values(newest)), nil
}

func (r *reader) Span(topics geo.Topics) geo.Range {
	retained := r.log.retained()
	span := r.log.findRun(topics, retained, false)
	if span.Len() > 0 {
		span.Last = max(span.Last, r.log.findRun(topics, retained, true).Last)
	}
	return span
}

func (r *reader) NextSpan(topics geo.Topics, offsets geo.Range) geo.Range {
	return r.log.findRun(topics, offsets.Intersect(r.log.retained()), false)
}

// maxRunChunks ends a run, so that a reader who wants one entry of a common subject does not pay for all summaries.
const maxRunChunks = 16

// findRun returns the offsets in r of the first or the last consecutive chunks that may have matching entries. It reads no chunk. If it
// cannot read an index, it returns r.
func (l *Log) findRun(topics geo.Topics, r geo.Range, last bool) geo.Range {
	run := geo.Range{First: 1}
	chunks := 0
	s := l.newSearch(topics)
	s.detail = 0
	s.backward = last
	s.skip = func(v *view) bool { return chunks == 0 && s.excludes(v) }
	err := s.run(r, func(v *view) bool {
		if !s.mayMatch(v) {
			return chunks == 0
		}
		if chunks == 0 {
			run = v.Range
		}
		run = geo.Range{First: min(run.First, v.First), Last: max(run.Last, v.Last)}
		chunks++
		return chunks < maxRunChunks
	})
	if err != nil {
		return r
	}
	return run
}

// mayMatch reports whether a chunk that has not been read may have a matching entry.
func (s *search) mayMatch(v *view) bool {
	if v.damage != nil {
		return true
	}
	if v.segment != nil {
		return !s.excludes(v) && len(v.present()) > 0
	}
	for i := range v.entries(v.Range) { // the tail has no summaries
		if s.filter.Matches(v.chunk.Subject(i)) {
			return true
		}
	}
	return false
}

// OffsetAt has no way to report an error. It then returns the first offset that it has not examined, so that no entry is skipped. In a
// compacted log, where part.Checked does not see damage, that includes damage immediately before the result.
func (r *reader) OffsetAt(t time.Time) geo.Offset {
	retained := r.log.retained()
	next := retained.First
	var firstLost geo.Offset // of the damage since the last entry
	isEarlier := func(kept int64) bool { return time.Unix(0, kept).Before(t) }
	w := walk{log: r.log, detail: chunk.Subjects}
	w.skip = func(v *view) bool {
		if firstLost > 0 || !isEarlier(v.stats.MaxKept) {
			return false
		}
		next = v.Last + 1
		return true
	}
	compacted := r.log.config.Load().History > 0
	_ = w.run(retained, func(v *view) bool {
		if v.damage != nil && compacted && firstLost == 0 {
			firstLost = v.lost()[0].First
		}
		for i := range v.entries(v.Range) {
			if !isEarlier(v.chunk.Kept(i)) {
				next = v.chunk.Offset(i)
				return false
			}
			firstLost = 0
		}
		next = v.Last + 1
		return true
	})
	if firstLost > 0 {
		return firstLost
	}
	return next
}
