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
	compress := !l.config.Load().Raw
	seal := func(start int) { chunk.Seal(data[start:], chunk.Location{Segment: exportID, Position: int64(start)}) }
	covered.First = max(r.First, l.retained().First)
	covered.Last = covered.First - 1
	w := walk{log: l, detail: chunk.Entries, uncached: true, verbatim: func(*view) bool { return true }}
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
			seal(len(data) - len(v.encoded))
			return len(data) < maxBytes
		}
		b := chunk.NewBuilder(v.First-1, l.options.chunkBytes())
		v.copyTo(&b, v.Last)
		b.Cut()
		for _, c := range b.Complete() {
			start := len(data)
			data = chunk.Encode(data, c, compress)
			seal(start)
		}
		return len(data) < maxBytes
	})
	if err != nil {
		return nil, geo.Range{First: 1}, l.wrap("export", err)
	}
	return data, covered, nil
}

// Import appends the offsets of an export that follow Last, and writes them. If the export is invalid, or begins after them, it
// changes nothing, and returns chunk.ErrCorrupt or ErrGap.
func (l *Log) Import(data []byte) error {
	chunks, err := decodeExport(data)
	if err != nil || len(chunks) == 0 {
		return l.wrap("import into", err)
	}
	if first, last := chunks[0].Covers.First, l.Last(); first > last+1 {
		return l.wrap("import into", fmt.Errorf("%w: offset %d does not follow %d", ErrGap, first, last))
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	for _, c := range chunks {
		if err := l.importChunk(c); err != nil {
			return l.wrap("import into", err)
		}
	}
	if l.writer.failure == nil && len(l.writer.unsynced) > maxUnsynced {
		return l.wrap("import into", l.fail(l.syncFiles()))
	}
	return l.wrap("import into", l.writer.failure)
}

func (l *Log) importChunk(c exported) error {
	last := l.Last()
	switch {
	case c.Covers.Last <= last:
		return nil
	case c.Marker:
		l.Lose(c.Covers.Last)
		return nil
	case c.Covers.First <= last:
		l.Append(c.appendEntries(nil))
		l.Skip(c.Covers.Last)
		return nil
	}
	if err := l.flush(true); err != nil {
		return err
	}
	l.mu.Lock()
	l.tail.Push(c.Chunk)
	var e entry.Entry
	for i := range c.Len() {
		c.Entry(i, &e)
		l.countAppended(&e, c.TotalsOf(i))
	}
	l.mu.Unlock()
	l.appended.Notify()
	return l.writeChunk(c.Chunk, append([]byte(nil), c.encoded...), false) // sealing must not change the caller's bytes
}

// Entries returns the entries of an export. If that is invalid, the error is chunk.ErrCorrupt.
func Entries(data []byte) (entries []entry.Entry, err error) {
	chunks, err := decodeExport(data)
	for _, c := range chunks {
		entries = c.appendEntries(entries)
	}
	return entries, err
}

// Covered returns the offsets of an export, which are zero if it is empty. If it is invalid, the error is chunk.ErrCorrupt.
func Covered(data []byte) (geo.Range, error) {
	chunks, err := decodeExport(data)
	if len(chunks) == 0 {
		return geo.Range{}, err
	}
	return geo.Range{First: chunks[0].Covers.First, Last: chunks[len(chunks)-1].Covers.Last}, nil
}

// HasDamage reports whether an export is invalid, or has a marker.
func HasDamage(data []byte) bool {
	chunks, err := decodeExport(data)
	return err != nil || slices.ContainsFunc(chunks, func(c exported) bool { return c.Marker })
}

// exported is a chunk of an export.
type exported struct {
	*chunk.Chunk
	encoded []byte
}

func decodeExport(data []byte) (chunks []exported, err error) {
	for position := 0; position < len(data); {
		c, err := decodeExported(data[position:], chunk.Location{Segment: exportID, Position: int64(position)})
		if n := len(chunks); err == nil && n > 0 && c.Covers.First != chunks[n-1].Covers.Last+1 {
			err = chunk.ErrCorrupt
		}
		if err != nil {
			return nil, fmt.Errorf("byte %d of the export: %w", position, err)
		}
		chunks = append(chunks, c)
		position += len(c.encoded)
	}
	return chunks, nil
}

func decodeExported(rest []byte, at chunk.Location) (c exported, err error) {
	size, err := chunk.Size(rest, at)
	if err != nil || size > len(rest) {
		return c, chunk.ErrCorrupt
	}
	c.encoded = rest[:size]
	if err := chunk.Verify(c.encoded, at); err != nil {
		return c, err
	}
	c.Chunk, err = chunk.Decode(c.encoded, chunk.Entries)
	return c, err
}

func (c exported) appendEntries(entries []entry.Entry) []entry.Entry {
	var e entry.Entry
	for i := range c.Len() {
		c.Entry(i, &e)
		entries = append(entries, e)
	}
	return entries
}
