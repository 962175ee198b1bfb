package commitlog

import (
	"math"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// reader implements part.Store. Its entries share the memory of chunks, so a Batch's Buffer stays empty.
type reader struct {
	log  *Log
	walk walk
	// current is the chunk in which the last read stopped, loaded with at least detail. Cursors read one entry per call.
	current *view
	detail  chunk.Detail

	entry  entry.Entry
	header []byte // of an escaped entry
}

// readMode has the fields of a walk that a Batch selects.
type readMode struct{ uncached, sequential bool }

// NewReader returns a new handle for reading. The bytes of its entries must not be modified.
func (l *Log) NewReader() part.Store { return &reader{log: l, walk: walk{log: l}} }

func (r *reader) Extent() part.Extent       { return r.log.extent() }
func (r *reader) Appended() <-chan struct{} { return r.log.appended.Receive() }
func (r *reader) Closed() <-chan struct{}   { return r.log.unreadable }

func (r *reader) Read(offsets geo.Range, form part.Form, yield func(*entry.Entry) bool) error {
	escape := form == part.Escaped && r.log.config.Load().Replica
	return r.readToHole(offsets, chunk.Entries, func(c *chunk.Chunk, i int) bool {
		e := &r.entry
		c.Entry(i, e)
		if escape {
			e.Subject, r.header, e.Body = e.Stored(r.header[:0])
			e.Header = r.header
			e.Time = e.Kept // the origin's time is in a header
		}
		return yield(e)
	})
}

func (r *reader) Subjects(offsets geo.Range, yield func(geo.Offset, string) bool) error {
	return r.readToHole(offsets, chunk.Subjects, func(c *chunk.Chunk, i int) bool { return yield(c.Offset(i), c.Subject(i)) })
}

func (r *reader) ReadBatch(from geo.Offset, maxBytes int, b *part.Batch) error {
	b.Reset()
	mode := readMode{uncached: b.Uncached, sequential: b.Sequential}
	if mode != (readMode{}) || len(r.walk.decoders) > 0 {
		r.current = nil
		r.walk.releaseChunks()
	}
	defer func() { b.Chunks = append(b.Chunks, r.walk.packed...) }()
	rest := geo.Range{First: from, Last: math.MaxInt64}
	if b.StoredOnly {
		rest.Last = r.log.lastStored()
	}
	size := 0
	add := func(c *chunk.Chunk, i int) bool {
		b.Entries = append(b.Entries, entry.Entry{})
		e := &b.Entries[len(b.Entries)-1]
		c.Entry(i, e)
		size += e.Size()
		return size < maxBytes || (b.Sequential && i < c.Len()-1)
	}
	for size < maxBytes {
		hole, err := r.read(rest, chunk.Entries, mode, add)
		if err != nil {
			return err
		}
		if hole.Offsets.First == 0 {
			b.End = size < maxBytes
			return nil
		}
		rest.First = hole.Offsets.Last + 1
		if n := len(b.Holes); n > 0 && b.Holes[n-1].Corrupt == hole.Corrupt && b.Holes[n-1].Offsets.Last+1 == hole.Offsets.First {
			b.Holes[n-1].Offsets.Last = hole.Offsets.Last
		} else {
			b.Holes = append(b.Holes, hole)
		}
	}
	return nil
}

// readToHole is like read, but returns the entire hole as an error.
func (r *reader) readToHole(offsets geo.Range, detail chunk.Detail, yield func(*chunk.Chunk, int) bool) error {
	hole, err := r.read(offsets, detail, readMode{}, yield)
	if err != nil || hole.Offsets.First == 0 {
		return err
	}
	if !hole.Corrupt && r.current == nil { // it reaches the end of its chunk
		hole.Offsets.Last = r.log.endOfHole(hole.Offsets.Last)
	}
	return new(hole)
}

// read yields entries up to the first hole. It returns the part of that hole that is in one chunk, or the zero value.
func (r *reader) read(rest geo.Range, detail chunk.Detail, mode readMode, yield func(*chunk.Chunk, int) bool) (part.HoleError, error) {
	for rest.Len() > 0 {
		v, err := r.viewAt(rest, detail, mode)
		if v == nil {
			return part.HoleError{}, r.log.wrap("read", err)
		}
		next := max(rest.First, v.First)
		hole := part.HoleError{Offsets: geo.Range{First: next, Last: v.Last}}
		for i := range v.entries(hole.Offsets) {
			if offset := v.chunk.Offset(i); offset > next {
				hole.Offsets.Last = offset - 1
				break
			}
			r.advance(v, next)
			if !yield(v.chunk, i) || next == rest.Last {
				return part.HoleError{}, nil
			}
			next++
		}
		if next <= v.Last {
			hole.Offsets.First = next
			hole = classify(v, hole)
			r.advance(v, hole.Offsets.Last)
			return hole, nil
		}
		rest.First = next
	}
	return part.HoleError{}, nil
}

// classify limits offsets without readable entries to the damage or the hole with which they begin.
func classify(v *view, hole part.HoleError) part.HoleError {
	if v.damage == nil {
		return hole
	}
	next := v.hidden[v.hidden.Search(hole.Offsets.First):]
	if len(next) > 0 && next[0].Contains(hole.Offsets.First) {
		hole.Offsets.Last = next[0].Last
		return hole
	}
	hole.Corrupt = true
	if len(next) > 0 {
		hole.Offsets.Last = next[0].First - 1
	}
	return hole
}

// viewAt returns a view of the chunk with the first retained offset of rest, or nil.
func (r *reader) viewAt(rest geo.Range, detail chunk.Detail, mode readMode) (*view, error) {
	if sys.IsClosed(r.log.unreadable) {
		return nil, part.ErrClosed
	}
	if v := r.current; v != nil && v.Contains(rest.First) && r.detail >= detail && v.revision == r.log.revision.Load() {
		return v, nil
	}
	r.current = nil
	r.walk.detail = detail
	r.walk.uncached = mode.uncached
	r.walk.sequential = mode.sequential
	v, _, err := r.walk.step(geo.Range{First: rest.First, Last: math.MaxInt64})
	if v == nil || v.First > rest.Last {
		return nil, err
	}
	if !v.closed && r.walk.cachesChunks() {
		r.log.followed.Store(true)
	}
	r.current = v
	r.detail = detail
	return v, nil
}

// advance releases the chunk that ends at an offset, and at the end of the log the index too, so that an idle reader retains neither.
func (r *reader) advance(v *view, offset geo.Offset) {
	if offset < v.Last {
		if v.damage != nil { // a read that is repeated tries the disk again, and one that moves on keeps the view
			v.First = offset + 1
		}
		return
	}
	r.current = nil
	if !r.walk.uncached && (v.segment == nil || v.Last == v.layout.Covers.Last) {
		r.walk.index = nil
	}
}

// endOfHole returns the last offset that is known to belong to the hole at an offset.
func (l *Log) endOfHole(last geo.Offset) geo.Offset {
	w := walk{log: l}
	w.skip = func(v *view) bool {
		isEmpty := v.isEmpty() && v.First == last+1
		if isEmpty {
			last = v.Last
		}
		return isEmpty
	}
	_ = w.run(geo.Range{First: last + 1, Last: math.MaxInt64}, func(v *view) bool { // the next read meets the same error
		if v.First != last+1 {
			return false
		}
		last = v.Last
		if others := append(v.present(), v.lost()...); len(others) > 0 {
			last = others[0].First - 1
		}
		return last == v.Last
	})
	return last
}

func (r *reader) Holes() (geo.Ranges, error) {
	holes, damaged, err := r.log.Holes(r.log.retained())
	return geo.Union(holes, damaged), err
}
