package commitlog

import (
	"cmp"
	"slices"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// Restore stores entries at the offsets of the extent that are holes, hidden or damaged, and ignores the others. It rewrites their
// segments before it returns. After an error, some of them may have been stored.
func (l *Log) Restore(entries []entry.Entry) error {
	entries = slices.Clone(entries)
	slices.SortStableFunc(entries, func(a, b entry.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	entries = slices.CompactFunc(entries, func(a, b entry.Entry) bool { return a.Offset == b.Offset })
	offsets := make([]geo.Offset, len(entries))
	for i := range entries {
		offsets[i] = entries[i].Offset
	}
	p := patch{offsets: geo.RangesOf(offsets), entries: entries, unhide: true}
	return l.wrap("restore entries of", l.apply(p, func(v *view) geo.Ranges { return v.present().Without(v.Range) }))
}

// Repair replaces the damaged offsets that an export covers with its entries and holes. It rewrites their segments before it
// returns. After an error, some of them may have been replaced.
func (l *Log) Repair(data []byte) error {
	chunks, err := loadExport(data)
	if err != nil {
		return l.wrap("repair", err)
	}
	var p patch
	for _, c := range chunks {
		if c.Marker {
			continue
		}
		p.offsets = append(p.offsets, c.Covers)
		if p.entries, err = appendEntries(p.entries, c); err != nil {
			return l.wrap("repair", err)
		}
	}
	p.offsets = geo.Union(p.offsets)
	return l.wrap("repair", l.apply(p, (*view).lost))
}

// apply applies a patch at those of its offsets that replaceable returns. It verifies their chunks, whose damage may be unknown.
func (l *Log) apply(p patch, replaceable func(*view) geo.Ranges) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if l.writer.failure != nil {
		return l.writer.failure
	}
	var needed geo.Ranges
	w := walk{log: l, detail: chunk.Subjects, uncached: true}
	var next geo.Offset
	for rest := p.offsets; len(rest) > 0; rest = rest[rest.Search(next):] {
		w.releaseChunks()
		v, _, err := w.step(geo.Range{First: max(rest[0].First, next), Last: rest[len(rest)-1].Last})
		if err != nil {
			return err
		}
		if v == nil {
			break
		}
		needed = append(needed, geo.Common(rest, replaceable(v))...)
		next = v.Last + 1
	}
	p.offsets = geo.Union(needed)
	if len(needed) == 0 {
		return nil
	}
	if needed[len(needed)-1].Last > l.written {
		if err := l.flush(true); err != nil {
			return err
		}
	}
	defer l.appended.Notify()
	for _, s := range slices.Clone(l.segments) {
		if s.retired || !overlaps(p.offsets, s.Covers) {
			continue
		}
		if err := l.rewrite([]*segment{s}, p); err != nil {
			return err
		}
	}
	return nil
}
