package commitlog

import (
	"errors"
	"slices"
	"sort"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// rewriter copies the visible entries and the damage of adjacent segments to new ones.
//
// It syncs the new files itself, so that a failure costs only the rewrite. Their names become durable in the next Sync, and until the
// Release after that, a start uses the old files.
type rewriter struct {
	log     *Log
	patch   patch
	builder chunk.Builder
	// generation is that of the log before the copy.
	generation uint64

	segments []*segment
	open     segmentFile // the last of segments, or the zero value after finish
	buffer   []byte
	dropped  geo.Ranges // the hidden offsets that the new segments do not have
	markers  geo.Ranges
}

// patch replaces some offsets of a log with other entries and holes.
type patch struct {
	offsets geo.Ranges
	entries []entry.Entry // ascending; may include entries at other offsets
	// unhide is set if it also applies to hidden offsets.
	unhide bool
}

// rewrite replaces adjacent segments. After an error the log is unchanged. It requires writeMu.
func (l *Log) rewrite(old []*segment, p patch) error {
	r := geo.Range{First: max(old[0].Covers.First, l.retained().First), Last: old[len(old)-1].Covers.Last}
	if r.Len() == 0 {
		return nil
	}
	w := &rewriter{log: l, patch: p, builder: chunk.NewBuilder(r.First-1, l.options.chunkBytes())}
	err := l.createDir()
	if err == nil {
		err = w.copy(r)
	}
	if err == nil && len(w.markers) > 0 {
		// Damage in unsynced bytes may be a write that the kernel has lost. Only a sync reports that, and a replay then restores it.
		err = l.fail(l.syncFiles())
	}
	if err != nil {
		if w.open.file != nil {
			err = errors.Join(err, w.open.file.Close())
		}
		l.retire(w.segments)
		return err
	}
	l.retire(l.replaceSegments(func() []*segment { return w.install(old) }))
	for _, s := range w.segments {
		if s.Covers.Last < l.written {
			l.writeIndex(s)
		}
	}
	return nil
}

func (w *rewriter) copy(r geo.Range) error {
	l := w.log
	// A rewrite makes a medium error permanent, although it may be temporary. So the first one only fails the rewrite.
	var failedBefore []*segment
	l.mu.Lock()
	w.generation = l.generation
	for _, s := range l.segmentsIn(r) {
		if s.unreadable {
			failedBefore = append(failedBefore, s)
		}
	}
	l.mu.Unlock()

	var failure error
	source := walk{log: l, detail: chunk.Entries, uncached: true}
	recompress := len(w.patch.offsets) == 0 // the caller waits for a patch
	source.verbatim = func(v *view, encoded []byte) bool {
		return !l.isSmall(v.stats) && !overlaps(w.patch.offsets, v.Range) && !(recompress && chunk.IsFast(encoded))
	}
	err := source.run(r, func(v *view) bool {
		if isMediumError(v.damage) && !slices.Contains(failedBefore, v.segment) {
			failure = v.damage
		} else {
			failure = w.copyChunk(v)
		}
		return failure == nil
	})
	if err := errors.Join(err, failure); err != nil {
		return err
	}
	w.builder.Skip(r.Last) // a trim may have overtaken the walk
	w.builder.Cut()
	if err := w.drain(); err != nil {
		return err
	}
	return w.finish()
}

func (w *rewriter) copyChunk(v *view) error {
	b := &w.builder
	b.Skip(v.First - 1)
	if v.encoded != nil {
		b.Cut()
		if err := w.drain(); err != nil {
			return err
		}
		b.Push(v.chunk)
		return w.write(b.Pop(), v.encoded)
	}
	w.dropped = append(w.dropped, v.hidden...)
	replaced := w.patch.offsets.Intersect(v.Range)
	if !w.patch.unhide {
		replaced = geo.Minus(replaced, v.hidden)
	}
	for _, r := range replaced {
		v.copyTo(b, r.First-1)
		entries := w.patch.entries[searchEntries(w.patch.entries, r.First):]
		for i := 0; i < len(entries) && entries[i].Offset <= r.Last; i++ {
			b.Add(&entries[i])
		}
		b.Skip(r.Last)
	}
	v.copyTo(b, v.Last)
	return w.drain()
}

// copyTo continues b through last with the visible entries, the holes and the damage of a loaded chunk.
func (v *view) copyTo(b *chunk.Builder, last geo.Offset) {
	r := geo.Range{First: b.Last() + 1, Last: last}
	var e entry.Entry
	for i := range v.entries(r) {
		v.chunk.Entry(i, &e)
		b.Add(&e)
	}
	for _, lost := range v.lostIn(r) {
		b.Skip(lost.First - 1)
		b.Lose(lost.Last)
	}
	b.Skip(last)
}

// drain writes the builder's complete chunks.
func (w *rewriter) drain() error {
	for c := w.builder.Pop(); c != nil; c = w.builder.Pop() {
		w.buffer = chunk.Encode(w.buffer[:0], c, w.log.compression())
		if err := w.write(c, w.buffer); err != nil {
			return err
		}
	}
	return nil
}

func (w *rewriter) write(c *chunk.Chunk, encoded []byte) error {
	// A segment may grow beyond the usual size, so that only a large patch splits it.
	if w.open.file == nil || w.open.segment.isFull(2*w.log.options.segmentBytes()) {
		if err := w.finish(); err != nil {
			return err
		}
		f, err := w.log.createSegment(c.Covers.First - 1)
		if err != nil {
			return err
		}
		w.open = f
		w.segments = append(w.segments, f.segment)
	}
	next, err := w.open.write(c, encoded)
	if err != nil {
		return err
	}
	w.open.segment.layout = next
	if c.Marker {
		w.markers = append(w.markers, c.Covers)
	}
	return nil
}

func (w *rewriter) finish() error {
	f := w.open
	if f.file == nil {
		return nil
	}
	w.open = segmentFile{}
	return f.finish()
}

// install puts the new segments in the place of the old ones, and returns these. It requires all three locks.
func (w *rewriter) install(old []*segment) []*segment {
	l := w.log
	old = slices.Clone(old) // it may be a part of l.segments
	covers := geo.Range{First: old[0].Covers.First, Last: old[len(old)-1].Covers.Last}
	at := slices.Index(l.segments, old[0])
	l.segments = slices.Replace(l.segments, at, at+len(old), w.segments...)
	l.hidden.remove(w.dropped...)
	markers := w.markers.Intersect(geo.Range{First: l.first, Last: covers.Last})
	l.damaged = geo.Union(geo.Minus(l.damaged, geo.Ranges{covers}), markers)

	// The same entries are visible as before, also after deletions during the copy. The exceptions are a patch, and damage that a
	// reader has found or cleared in a chunk after it was copied.
	first := w.segments[0]
	for _, s := range old {
		first.live = first.live.Plus(s.live)
		first.stale = first.stale || s.stale
	}
	if len(w.patch.offsets) > 0 || l.generation != w.generation || len(w.segments) > 1 {
		l.invalidate(covers)
	}
	return old
}

// replaceSegments calls replace, unless it is nil, and then removes the segments that are wholly trimmed. It returns all that are no
// longer the log's. It requires writeMu.
func (l *Log) replaceSegments(replace func() (old []*segment)) (old []*segment) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if replace != nil {
		old = replace()
	}
	trimmed := 0
	for ; trimmed < len(l.segments) && l.segments[trimmed].Covers.Last < l.first; trimmed++ {
		l.live = l.live.Minus(l.segments[trimmed].live) // zero unless it is stale
	}
	old = append(old, l.segments[:trimmed]...)
	l.segments = slices.Delete(l.segments, 0, trimmed)
	for _, s := range old {
		s.retired = true
	}
	if len(old) > 0 {
		l.estimateSubjects()
	}
	return old
}

// estimateSubjects derives the log's sketch from those of its segments, and from the tail. It requires mu.
func (l *Log) estimateSubjects() {
	l.distinct = nil
	for _, s := range l.segments {
		l.distinct = l.distinct.union(s.distinct)
	}
	for last := l.written; last < l.tail.Last(); {
		c := l.tail.Find(last + 1)
		l.distinct = l.distinct.withSubjects(c)
		last = c.Covers.Last
	}
}

// searchEntries returns the number of the first entry at or after an offset.
func searchEntries(entries []entry.Entry, offset geo.Offset) int {
	return sort.Search(len(entries), func(i int) bool { return entries[i].Offset >= offset })
}
