package commitlog

import (
	"geomq/geo"
	"geomq/geo/chunk"
)

// Delete hides the entries and the damage at some offsets, which become holes. It ignores the offsets outside the extent, and writes
// nothing. It returns the uncompressed size of the entries.
func (l *Log) Delete(offsets geo.Ranges) (bytes int64) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	retained := l.retained()
	for _, r := range offsets {
		bytes += l.hide(r.Intersect(retained), func(occupied geo.Ranges) {
			for _, r := range occupied {
				l.hidden.add(r)
			}
		})
	}
	return bytes
}

// Trim removes the offsets before first, or all of them, from the extent. It writes nothing, and returns a size like Delete.
func (l *Log) Trim(first geo.Offset) (bytes int64) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	trimmed := l.retained()
	trimmed.Last = min(trimmed.Last, max(first, 1)-1)
	return l.hide(trimmed, func(geo.Ranges) {
		l.first = trimmed.Last + 1
		l.hidden.remove(trimmed)
		l.damaged = geo.Minus(l.damaged, geo.Ranges{trimmed})
	})
}

// hide subtracts the visible entries in r from the totals, and under the same lock calls apply to hide them. It passes only the
// parts of r in chunks that have something to hide, so that repeating a deletion after a rewrite adds nothing to the State.
func (l *Log) hide(r geo.Range, apply func(occupied geo.Ranges)) (bytes int64) {
	if r.Len() == 0 {
		return 0
	}
	type removal struct {
		segment *segment
		totals  chunk.Totals
	}
	var removals []removal
	var occupied geo.Ranges
	var forget func(*chunk.Chunk, int)
	if l.subjects != nil && r.First <= l.subjects.through {
		forget = l.subjects.remove
	}
	rest := r
	err := l.countVisible(r, forget, func(v *view) {
		rest.First = v.Last + 1
		if v.live.Entries > 0 || v.damage != nil {
			removals = append(removals, removal{v.segment, v.live})
			occupied = append(occupied, v.Range)
		}
	})

	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.live.Bytes
	for _, removed := range removals {
		l.live = l.live.Minus(removed.totals)
		if s := removed.segment; s != nil {
			s.live = s.live.Minus(removed.totals)
		}
	}
	if err != nil {
		occupied = append(occupied, rest)
		l.live = l.live.Minus(l.countTail(rest))
		l.invalidate(rest)
	}
	if r.Contains(l.oldest.offset) {
		l.oldest = stamp{}
	}
	if r.Contains(l.newest.offset) {
		l.newest = stamp{}
	}
	apply(geo.Union(occupied))
	l.revision.Add(1)
	return before - l.live.Bytes
}

// countTail returns the totals of the tail's visible entries in r. It requires mu.
func (l *Log) countTail(r geo.Range) (live chunk.Totals) {
	r.First = max(r.First, l.first, l.written+1)
	for r.Len() > 0 {
		v := view{Range: r, chunk: l.tail.Find(r.First)}
		l.describeChunk(&v, v.chunk.Stats, v.chunk.Marker)
		r.First = v.Last + 1
		if v.counted {
			live = live.Plus(v.live)
			continue
		}
		for i := range v.entries(v.Range) {
			live = live.Plus(v.chunk.TotalsOf(i))
		}
	}
	return live
}
