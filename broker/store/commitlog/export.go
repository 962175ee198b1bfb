package commitlog

import (
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// An export is a sequence of chunks that cover consecutive offsets, sealed as if it were a segment with this ID.
const exportID = 0

// maxUnsynced limits the files that a long series of imports keeps open.
const maxUnsynced = 16

// Export returns chunks that cover the retained offsets at the beginning of r. It stops after the chunk with which they reach
// maxBytes. They have no hidden entries, and markers for damage.
func (l *Log) Export(r geo.Range, maxBytes int) (data []byte, covered geo.Range, err error) {
	covered.First = max(r.First, l.retained().First)
	covered.Last = covered.First - 1
	w := walk{log: l, detail: chunk.Entries, uncached: true, verbatim: func(*view, []byte) bool { return true }}
	err = w.run(r, func(v *view) bool {
		switch {
		case len(data) == 0:
			covered.First = v.First
		case v.First != covered.Last+1: // a trim has overtaken the walk
			return false
		}
		covered.Last = v.Last
		if v.encoded != nil {
			data = append(data, v.encoded...)
			sealExported(data, len(data)-len(v.encoded))
			return len(data) < maxBytes
		}
		b := chunk.NewBuilder(v.First-1, l.options.chunkBytes())
		v.copyTo(&b, v.Last)
		b.Cut()
		for _, c := range b.Complete() {
			data = AppendExport(data, c, l.compression())
		}
		return len(data) < maxBytes
	})
	if err != nil {
		return nil, geo.Range{First: 1}, l.wrap("export", err)
	}
	return data, covered, nil
}

// AppendExport appends a chunk to an export, which it must continue.
func AppendExport(data []byte, c *chunk.Chunk, compression chunk.Compression) []byte {
	start := len(data)
	data = chunk.Encode(data, c, compression)
	sealExported(data, start)
	return data
}

func sealExported(data []byte, start int) {
	chunk.Seal(data[start:], chunk.Location{Segment: exportID, Position: int64(start)})
}

// AppendChunks is like Append for the offsets of an export that follow Last. Until they are flushed, they alias data, and take
// as much memory as it returns. If the export is invalid, or begins after them, it changes nothing, and returns chunk.ErrCorrupt or ErrGap.
func (l *Log) AppendChunks(data []byte) (memory int, _ error) {
	chunks, err := loadExport(data)
	if err != nil || len(chunks) == 0 {
		return 0, l.wrap("import into", err)
	}
	if first, last := chunks[0].Covers.First, l.Last(); first > last+1 {
		return 0, l.wrap("import into", fmt.Errorf("%w: offset %d does not follow %d", ErrGap, first, last))
	}
	for _, c := range chunks {
		if err := l.appendChunk(c); err != nil {
			return 0, l.wrap("import into", err)
		}
		memory += c.Memory()
	}
	return memory, nil
}

func (l *Log) appendChunk(c *chunk.Chunk) error {
	last := l.Last()
	switch {
	case c.Covers.Last <= last:
		return nil
	case c.Marker:
		l.Lose(c.Covers.Last)
		return nil
	case c.Covers.First <= last: // only the first new chunk can overlap, so an error changes nothing
		entries, err := appendEntries(nil, c)
		if err == nil {
			l.Append(entries)
			l.Skip(c.Covers.Last)
		}
		return err
	}
	defer l.appended.Notify()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail.Push(c)
	for i := range c.Len() {
		l.countAppended(stamp{c.Offset(i), c.Kept(i)}, c.TotalsOf(i))
	}
	l.distinct = l.distinct.withSubjects(c)
	return nil
}

// Import is like AppendChunks followed by Flush. It does not keep data.
func (l *Log) Import(data []byte) error {
	if _, err := l.AppendChunks(slices.Clone(data)); err != nil {
		return err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	err := l.flush(false)
	if err == nil && len(l.writer.unsynced) > maxUnsynced {
		err = l.fail(l.syncFiles())
	}
	return l.wrap("import into", err)
}

// Entries returns the entries of an export. If that is invalid, the error is chunk.ErrCorrupt.
func Entries(data []byte) (entries []entry.Entry, err error) {
	chunks, err := loadExport(data)
	for _, c := range chunks {
		if entries, err = appendEntries(entries, c); err != nil {
			return nil, err
		}
	}
	return entries, err
}

// Covered returns the offsets of an export, which are zero if it is empty. If it is invalid, the error is chunk.ErrCorrupt.
func Covered(data []byte) (geo.Range, error) {
	chunks, err := loadExport(data)
	if len(chunks) == 0 {
		return geo.Range{}, err
	}
	return geo.Range{First: chunks[0].Covers.First, Last: chunks[len(chunks)-1].Covers.Last}, nil
}

// HasDamage reports whether an export is invalid, or has a marker.
func HasDamage(data []byte) bool {
	chunks, err := loadExport(data)
	return err != nil || slices.ContainsFunc(chunks, func(c *chunk.Chunk) bool { return c.Marker })
}

// loadExport returns chunks that alias data.
func loadExport(data []byte) (chunks []*chunk.Chunk, err error) {
	for position := 0; position < len(data); {
		c, size, err := loadExported(data[position:], chunk.Location{Segment: exportID, Position: int64(position)})
		if n := len(chunks); err == nil && n > 0 && c.Covers.First != chunks[n-1].Covers.Last+1 {
			err = chunk.ErrCorrupt
		}
		if err != nil {
			return nil, fmt.Errorf("byte %d of the export: %w", position, err)
		}
		chunks = append(chunks, c)
		position += size
	}
	return chunks, nil
}

func loadExported(rest []byte, at chunk.Location) (c *chunk.Chunk, size int, err error) {
	size, err = chunk.Size(rest, at)
	if err != nil || size > len(rest) {
		return nil, 0, chunk.ErrCorrupt
	}
	if err := chunk.Verify(rest[:size], at); err != nil {
		return nil, 0, err
	}
	c, err = chunk.Load(rest[:size])
	return c, size, err
}

func appendEntries(entries []entry.Entry, c *chunk.Chunk) ([]entry.Entry, error) {
	c, err := c.Expand()
	if err != nil {
		return nil, err
	}
	return c.AppendEntries(entries), nil
}
