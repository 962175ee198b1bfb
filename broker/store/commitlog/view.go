package commitlog

import (
	"iter"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/chunk"
)

// view is a snapshot of some offsets of a chunk, or of a segment before it is narrowed to one of its chunks.
type view struct {
	geo.Range
	revision uint64 // of the log

	segment *segment // nil for a chunk of the tail
	layout  layout   // of the segment
	closed  bool     // the segment is not the newest
	ref     *chunkRef

	// stats and summary describe all stored entries. If whole is set, these are all in the Range, and none is hidden.
	stats   chunk.Stats
	summary chunk.Summary
	whole   bool
	// live counts the visible entries in the Range, if counted is set.
	live    chunk.Totals
	counted bool
	// suspect is set if damage has been recorded here, so that only reading shows what is there.
	suspect bool

	// These are set only for a chunk.
	hidden  geo.Ranges
	damage  error        // why the offsets that are not hidden have no readable entries, or nil
	chunk   *chunk.Chunk // nil if it has not been loaded
	encoded []byte       // its verified bytes, if it is to be copied verbatim
}

// viewAt returns a view of the segment or the chunk of the tail with the first retained offset of r, or with the last one. It returns nil
// if there is none.
func (l *Log) viewAt(r geo.Range, last bool) (*view, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed.Load() {
		return nil, part.ErrClosed
	}
	r = r.Intersect(geo.Range{First: l.first, Last: l.tail.Last()})
	if r.Len() == 0 {
		return nil, nil
	}
	v := &view{Range: r}
	offset := v.start(last)
	if offset > l.written {
		v.chunk = l.tail.Find(offset)
		l.describeChunk(v, v.chunk.Stats, v.chunk.Marker)
		return v, nil
	}
	s := l.segmentsIn(geo.Range{First: offset, Last: offset})[0]
	v.Range = r.Intersect(s.Covers)
	v.segment = s
	v.layout = s.layout
	v.closed = s.Covers.Last < l.written
	v.stats = s.Stats
	v.whole = v.Range == s.Covers && !l.hidden.overlaps(s.Covers)
	v.live = s.live
	v.counted = !s.stale && v.First == max(s.Covers.First, l.first) && v.Last == s.Covers.Last
	v.suspect = overlaps(l.damaged, s.Covers)
	return v, nil
}

// narrow turns the view of a segment into that of one of its chunks.
//
// The segment must still be current when its hidden offsets are looked up. A rewrite removes those that it has dropped from the set,
// and the old segment would then show deleted entries.
func (l *Log) narrow(v *view, ref *chunkRef) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkCurrent(v.segment); err != nil {
		return err
	}
	if v.First < l.first {
		return errRetry
	}
	v.ref = ref
	v.summary = ref.Summary
	l.describeChunk(v, ref.Stats, ref.Marker)
	v.suspect = v.suspect || ref.damage != nil
	return nil
}

// describeChunk requires mu.
func (l *Log) describeChunk(v *view, stats chunk.Stats, marker bool) {
	v.Range = v.Intersect(stats.Covers)
	v.revision = l.revision.Load()
	v.stats = stats
	v.hidden = l.hidden.intersect(v.Range)
	v.whole = v.Range == stats.Covers && len(v.hidden) == 0
	v.live = stats.Totals
	v.counted = v.whole
	v.suspect = overlaps(l.damaged, stats.Covers)
	if marker && !v.hidden.Covers(v.Range) {
		v.damage = chunk.ErrCorrupt
	}
}

func (v *view) start(backward bool) geo.Offset {
	if backward {
		return v.Last
	}
	return v.First
}

func (v *view) isChunk() bool { return v.segment == nil || v.ref != nil }

// isEmpty reports whether the view is known to have no visible entries.
func (v *view) isEmpty() bool { return v.counted && v.live.Entries == 0 }

// entries yields the numbers of the loaded chunk's visible entries in r.
func (v *view) entries(r geo.Range) iter.Seq[int] {
	return func(yield func(int) bool) {
		c := v.chunk
		if c == nil {
			return
		}
		r := r.Intersect(v.Range)
		for i := c.Search(r.First); i < c.Len() && c.Offset(i) <= r.Last; i++ {
			isHidden := len(v.hidden) > 0 && v.hidden.Contains(c.Offset(i))
			if !isHidden && !yield(i) {
				return
			}
		}
	}
}

// present returns the offsets of a chunk's visible entries. The chunk need not be loaded.
func (v *view) present() geo.Ranges {
	if v.damage != nil {
		return nil
	}
	if v.ref != nil {
		return geo.Minus(v.ref.Holes.Without(v.Range), v.hidden)
	}
	return geo.Minus(v.chunk.Holes().Without(v.Range), v.hidden)
}

// lost returns a chunk's damaged offsets.
func (v *view) lost() geo.Ranges { return v.lostIn(v.Range) }

// lostIn returns a chunk's damaged offsets in r. Its cost does not depend on the other offsets.
func (v *view) lostIn(r geo.Range) geo.Ranges {
	if v.damage == nil {
		return nil
	}
	return v.hidden.Without(r.Intersect(v.Range))
}

// corruption returns the error for the first damaged offsets of a chunk that has some.
func (v *view) corruption() *part.HoleError {
	return &part.HoleError{Offsets: v.lost()[0], Corrupt: true}
}
