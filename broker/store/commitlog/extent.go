package commitlog

import (
	"slices"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/chunk"
)

// extent reads chunks only if something that it needs has been outdated: by damage, by a repair, or by hiding an entry at either end.
func (l *Log) extent() part.Extent {
	const maxRefreshes = 3 // a refresh may find damage, which needs another one
	subjects, exact := l.countSubjects()
	extent, current := l.lastKnownExtent()
	for i := 0; i < maxRefreshes && !current; i++ {
		l.recount()
		l.findEnd(&l.oldest, false)
		l.findEnd(&l.newest, true)
		extent, current = l.lastKnownExtent()
	}
	if exact {
		extent.Subjects = subjects
	}
	return extent
}

// DiskBytes returns the size of the segments. It visits each of them.
func (l *Log) DiskBytes() (total int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments {
		total += s.size
	}
	return total
}

func (l *Log) lastKnownExtent() (extent part.Extent, current bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	extent.Range = geo.Range{First: l.first, Last: l.tail.Last()}
	extent.Entries = uint64(max(l.live.Entries, 0))
	if l.stale { // part.Checked looks for damage only if some offsets are absent
		extent.Entries = min(extent.Entries, extent.Len()-l.visibleDamage().Len())
	}
	extent.Absent = extent.Len() - extent.Entries
	if extent.Entries == 0 {
		return extent, !l.stale
	}
	extent.Bytes = uint64(max(l.live.Bytes, 0))
	extent.Subjects = int(min(l.distinct.estimate(), l.live.Entries))
	extent.FirstTime = l.oldest.time()
	extent.LastTime = l.newest.time()
	return extent, !l.stale && l.oldest.offset > 0 && l.newest.offset > 0
}

func (s stamp) time() time.Time {
	if s.offset == 0 {
		return time.Time{}
	}
	return time.Unix(0, s.kept).UTC()
}

// findEnd sets Log.oldest or Log.newest if it is unknown. After an error it stays so.
func (l *Log) findEnd(end *stamp, last bool) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	l.mu.Lock()
	known := end.offset > 0
	generation := l.generation
	l.mu.Unlock()
	if known {
		return
	}
	var found stamp
	w := walk{log: l, backward: last, detail: chunk.Subjects}
	w.skip = (*view).isEmpty
	_ = w.run(l.retained(), func(v *view) bool {
		for i := range v.entries(v.Range) {
			found = stamp{v.chunk.Offset(i), v.chunk.Kept(i)}
			if !last {
				break
			}
		}
		return found.offset == 0
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	if end.offset == 0 && l.generation == generation { // otherwise Append has set it, or damage has outdated it
		*end = found
	}
}

// recount corrects the live totals of the stale segments. A segment that cannot be read stays stale.
func (l *Log) recount() {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	l.mu.Lock()
	var stale []*segment
	for _, s := range l.segments {
		if s.stale {
			stale = append(stale, s)
		}
	}
	l.mu.Unlock()
	for _, s := range stale {
		l.recountSegment(s)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stale = slices.ContainsFunc(l.segments, func(s *segment) bool { return s.stale })
}

func (l *Log) recountSegment(s *segment) {
	l.mu.Lock()
	covers := s.Covers
	generation := l.generation
	l.mu.Unlock()
	var live chunk.Totals
	if l.countVisible(covers, nil, func(v *view) { live = live.Plus(v.live) }) != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.live = l.live.Minus(s.live).Plus(live)
	s.live = live
	s.stale = l.generation != generation
}

// countVisible calls add with views of r whose live totals are set. If each is not nil, it is called for every visible entry.
func (l *Log) countVisible(r geo.Range, each func(*chunk.Chunk, int), add func(*view)) error {
	w := walk{log: l, detail: chunk.Subjects}
	w.skip = func(v *view) bool {
		counted := v.counted && (each == nil || v.live.Entries == 0)
		if counted {
			add(v)
		}
		return counted
	}
	return w.run(r, func(v *view) bool {
		v.live = chunk.Totals{}
		for i := range v.entries(v.Range) {
			v.live = v.live.Plus(v.chunk.TotalsOf(i))
			if each != nil {
				each(v.chunk, i)
			}
		}
		add(v)
		return true
	})
}
