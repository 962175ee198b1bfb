package commitlog

import (
	"slices"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/chunk"
)

// With a thousand consumers that each want another subject, every chunk has entries for most of them, so summaries exclude little.
// Count and Matching therefore share a chunk.Index for each run of chunks that they have scanned repeatedly. It is kept in the
// cache. A run that is searched only once or twice gets none, because building it costs more than a scan.
const (
	// runChunks is the number of chunks in a run. The runs at the end of a segment are shorter powers of two.
	runChunks = 32
	// scansPerIndex is how often the chunks of a run are scanned, on average, before it gets an index.
	scansPerIndex = 2
	// maxIndexedMatches is the number of matches in a run from which a scan finds the first ones sooner than the index.
	maxIndexedMatches = 4096
)

// A call of Matching ends after it has examined maxExamined entries. Each summary counts as summaryCost of them.
const (
	maxExamined = 128 << 10
	summaryCost = 64
)

// chunkRun is the rest of a run of chunks, from the first offset of a view on.
type chunkRun struct {
	geo.Range
	refs   []*chunkRef // of the whole run
	index  *chunk.Index
	hidden geo.Ranges
}

// indexedRun returns the run that continues the view of a chunk, through at most last. It returns nil if the caller must scan the chunk.
func (s *search) indexedRun(v *view, last geo.Offset) *chunkRun {
	if v.ref == nil || s.log.options.Cache == nil {
		return nil
	}
	number := s.index.search(v.First)
	refs := runAround(s.index.refs, number)
	covers := geo.Range{First: refs[0].Covers.First, Last: refs[len(refs)-1].Covers.Last}
	if slices.ContainsFunc(refs, func(ref *chunkRef) bool { return ref.Marker || ref.damage != nil }) {
		return nil
	}
	r := &chunkRun{Range: geo.Range{First: v.First, Last: min(covers.Last, last)}, refs: refs}
	key := cacheKey{segment: v.segment, position: refs[0].position, detail: chunk.Detail(-len(refs))}
	r.index, _ = s.log.options.Cache.get(key).(*chunk.Index)
	if r.index == nil {
		if !s.log.noteScan(v.segment, number, len(refs), covers) {
			return nil
		}
		if r.index = s.log.buildIndex(v, refs); r.index == nil {
			s.log.forgetScans(v.segment, number)
			return nil
		}
		s.log.options.Cache.put(key, r.index, r.index.Memory())
	}

	// As in narrow, the hidden offsets apply only while the segment is current.
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	if s.log.checkCurrent(v.segment) != nil || v.First < s.log.first || overlaps(s.log.damaged, covers) {
		return nil
	}
	r.hidden = s.log.hidden.intersect(r.Range)
	return r
}

// runAround returns the run that has a chunk. It begins at a multiple of its length, so the runs of a growing segment rarely change.
func runAround(refs []*chunkRef, number int) []*chunkRef {
	for length := runChunks; length > 1; length /= 2 {
		start := number - number%length
		if end := start + length; end <= len(refs) && refs[end-1].Covers.Last-refs[start].Covers.First <= chunk.MaxIndexSpan {
			return refs[start:end]
		}
	}
	return refs[number : number+1]
}

// noteScan counts a scan of a chunk, and reports whether its run should get an index instead.
//
// The count outlasts that index, which a single search therefore builds again. If it began again after an eviction, the chunks that its scans add to the cache would evict the
// indexes of other runs, and so on.
func (l *Log) noteScan(s *segment, number, runLength int, covers geo.Range) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	slot := number / runChunks
	for len(s.scans) <= slot {
		s.scans = append(s.scans, 0)
	}
	if int(s.scans[slot]) < scansPerIndex*runLength {
		s.scans[slot]++
		return false
	}
	return !overlaps(l.damaged, covers)
}

func (l *Log) forgetScans(s *segment, number int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.scans[number/runChunks] = 0
}

// buildIndex returns nil if a chunk cannot be read. The scan then meets the same error, unless it does not need that chunk.
func (l *Log) buildIndex(v *view, refs []*chunkRef) *chunk.Index {
	var builder chunk.IndexBuilder
	var decoder chunk.Decoder
	decode := func(encoded []byte) (*chunk.Chunk, error) { return decoder.Decode(encoded, chunk.Subjects) }
	for _, ref := range refs {
		c, _, err := l.readChunk(&view{segment: v.segment, layout: v.layout, ref: ref}, decode)
		if err != nil {
			return nil
		}
		builder.Add(c)
	}
	return builder.Index()
}

func (r *chunkRun) holes() geo.Ranges {
	holes := slices.Clone(r.hidden)
	for _, ref := range r.refs {
		holes = append(holes, ref.Holes.Intersect(r.Range)...)
	}
	return geo.Union(holes)
}

func (r *reader) Matching(topics geo.Topics, offsets geo.Range, limit int) (part.Matches, error) {
	m := &matchSearch{search: r.log.newSearch(topics), rest: offsets, wanted: uint64(limit)}
	m.rest.Last = min(offsets.Last, r.log.Last())
	m.skip = m.findWithoutReading
	for m.rest.Len() > 0 && m.wanted > 0 && m.examined < maxExamined {
		v, skipped, err := m.step(m.rest)
		if err != nil {
			return part.Matches{}, r.log.wrap("search", err)
		}
		switch {
		case v == nil: // it has been trimmed
			m.add(m.rest, nil, geo.Ranges{m.rest})
		case !skipped:
			m.scan(v)
		}
	}
	m.found.Through = m.rest.First - 1
	return m.found, nil
}

// matchSearch is one call of Matching.
type matchSearch struct {
	*search
	found    part.Matches
	rest     geo.Range
	wanted   uint64
	examined int64
	// dense is the end of the last run that has too many matches for its index.
	dense geo.Offset
}

// findWithoutReading deals with a view if its summary or an index has the answer.
func (m *matchSearch) findWithoutReading(v *view) bool {
	m.examined += summaryCost
	n, known := v.summary.Count(m.filter)
	none := known && n == 0
	all := m.filter.MatchesAll() || (known && n == uint64(v.stats.Entries))
	complete := v.counted && uint64(v.live.Entries) == v.Len()
	switch {
	case v.damage != nil:
		return false
	case v.isEmpty():
		m.add(v.Range, nil, geo.Ranges{v.Range})
	case none && complete:
		m.add(v.Range, nil, nil)
	case !v.isChunk():
		return false
	case none:
		m.add(v.Range, nil, v.present().Without(v.Range))
	case all:
		present := v.present()
		m.add(v.Range, present, present.Without(v.Range))
	default:
		return m.findInIndex(v)
	}
	return true
}

func (m *matchSearch) findInIndex(v *view) bool {
	if v.First <= m.dense {
		return false
	}
	r := m.indexedRun(v, m.rest.Last)
	if r == nil {
		return false
	}
	offsets, sparse := r.index.Find(m.filter, r.Range, r.hidden, maxIndexedMatches)
	if !sparse {
		m.dense = r.Last
		return false
	}
	// A call ends at the same offset as without the index, so that searches which begin together stay together.
	for _, ref := range r.refs {
		if ref.Covers.Intersect(r.Range).Len() > 0 {
			m.examined += ref.Entries
		}
	}
	m.add(r.Range, offsets, r.holes())
	return true
}

func (m *matchSearch) scan(v *view) {
	var offsets []geo.Offset
	for i := range v.entries(v.Range) {
		if m.filter.Matches(v.chunk.Subject(i)) {
			offsets = append(offsets, v.chunk.Offset(i))
		}
	}
	m.examined += v.stats.Entries
	m.found.Corrupt = m.found.Corrupt || v.damage != nil
	m.add(v.Range, geo.RangesOf(offsets), v.present().Without(v.Range))
}

// add records the result for some offsets, as far as it is wanted. Any before them have been trimmed.
func (m *matchSearch) add(searched geo.Range, matches, holes geo.Ranges) {
	m.found.Holes = appendRange(m.found.Holes, geo.Range{First: m.rest.First, Last: searched.First - 1})
	for _, r := range matches {
		r.Last = r.First + geo.Offset(min(r.Len(), m.wanted)) - 1
		m.found.Offsets = appendRange(m.found.Offsets, r)
		m.wanted -= r.Len()
		if m.wanted == 0 {
			searched.Last = r.Last
			break
		}
	}
	for _, hole := range holes {
		m.found.Holes = appendRange(m.found.Holes, hole.Intersect(searched))
	}
	m.rest.First = searched.Last + 1
}

// appendRange adds offsets that follow those of s, in its memory.
func appendRange(s geo.Ranges, r geo.Range) geo.Ranges {
	switch n := len(s); {
	case r.Len() == 0:
	case n > 0 && s[n-1].Last+1 == r.First:
		s[n-1].Last = r.Last
	default:
		s = append(s, r)
	}
	return s
}
