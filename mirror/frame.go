package mirror

import (
	"bytes"
	"encoding/binary"

	"geomq/geo"
	"geomq/geo/entry"
)

// An uncompressed frame payload consists of eight consecutive columns:
//
//	times     delta to the previous entry (varint); the first is Unix time
//	subjects  length of the subject (uvarint)
//	headers   length of the header plus 1, or 0 if there is none (uvarint)
//	bodies    length of the body (uvarint)
//	prefixes  length of the prefix shared with the previous header
//	suffixes  length of the shared suffix (both uvarint, only for entries with a header)
//	middles   the rest of each header
//	texts     subject and body of each entry
//
// Each column but the last is prefixed with its length (uvarint). Offsets are implicit: entry i has offset First + i.
// Numbers are separated from text, and headers from bodies, because that compresses better. The headers of one log are
// similar and cost almost nothing in this form.

const (
	columnTimes = iota
	columnSubjects
	columnHeaders
	columnBodies
	columnPrefixes
	columnSuffixes
	columnMiddles
	columns // number of length-prefixed columns
)

// MaxEntries is the maximum number of entries in a frame. It bounds the memory that a tiny payload of empty entries can
// expand to.
const MaxEntries = 4096

// Packer collects consecutive entries for a frame. It is not safe for concurrent use. The zero value is ready for use.
type Packer struct {
	first    geo.Offset
	count    uint32
	lastTime int64
	header   []byte // copy of the most recent header
	size     int
	columns  [columns][]byte
	texts    []byte
	raw      []byte
	packed   []byte // scratch buffer for Pack
	stream   packStream
}

// releaseBuffers frees the memory of an empty Packer, except that of its stream.
func (p *Packer) releaseBuffers() { *p = Packer{stream: p.stream} }

// Add appends e, whose offset must be consecutive with the previous entry's.
func (p *Packer) Add(e *entry.Entry) {
	if p.count == 0 {
		p.first = e.Offset
		p.lastTime = 0
		p.header = p.header[:0]
	}
	p.count++
	p.size += e.Size()
	p.columns[columnTimes] = binary.AppendVarint(p.columns[columnTimes], e.Time-p.lastTime)
	p.lastTime = e.Time
	p.number(columnSubjects, len(e.Subject))
	p.number(columnBodies, len(e.Body))
	p.addHeader(e.Header)
	p.texts = append(append(p.texts, e.Subject...), e.Body...)
}

func (p *Packer) number(column, n int) {
	p.columns[column] = binary.AppendUvarint(p.columns[column], uint64(n))
}

func (p *Packer) addHeader(header []byte) {
	if header == nil {
		p.number(columnHeaders, 0)
		return
	}
	prefix, suffix := shared(p.header, header)
	p.number(columnHeaders, len(header)+1)
	p.number(columnPrefixes, prefix)
	p.number(columnSuffixes, suffix)
	p.columns[columnMiddles] = append(p.columns[columnMiddles], header[prefix:len(header)-suffix]...)
	p.header = append(p.header[:0], header...)
}

// shared returns the lengths of the common prefix and the non-overlapping common suffix of a and b.
func shared(a, b []byte) (prefix, suffix int) {
	limit := min(len(a), len(b))
	for prefix < limit && a[prefix] == b[prefix] {
		prefix++
	}
	for suffix < limit-prefix && a[len(a)-1-suffix] == b[len(b)-1-suffix] {
		suffix++
	}
	return prefix, suffix
}

// Size returns the in-memory size of the collected entries in bytes. Apart from a few length bytes, the frame's payload
// is smaller.
func (p *Packer) Size() int { return p.size }

// Count returns the number of entries collected.
func (p *Packer) Count() int { return int(p.count) }

// Next returns the offset that the next entry must have, or 0 if the Packer is empty.
func (p *Packer) Next() geo.Offset {
	if p.count == 0 {
		return 0
	}
	return p.first + geo.Offset(p.count)
}

// Pack returns the collected entries as a frame without session and number, and resets the Packer. A payload that codec
// would enlarge is left uncompressed.
func (p *Packer) Pack(codec Codec) *Frame {
	return p.pack(p.gather(codec))
}

// pack compresses the gathered columns as a standalone frame.
func (p *Packer) pack(f *Frame) *Frame {
	p.Close()
	if f.Codec.opensStream() {
		f.Codec = Zstd
	}
	// The encoder allocates for the worst case, so it writes to a reused buffer and the frame gets an exact copy.
	packed := p.raw
	if f.Codec != None {
		p.packed = f.Codec.compress(p.packed[:0], p.raw)
		packed = p.packed
	}
	if len(packed) >= len(p.raw) {
		f.Codec, packed = None, p.raw
	}
	return p.finish(f, packed)
}

// PackFull is like Pack for a frame that is soon followed by another. If sink and source negotiated it,
// consecutive such frames form one compression stream (see stream.go).
func (p *Packer) PackFull(codec Codec) *Frame {
	f := p.gather(codec)
	if codec.opensStream() && len(p.raw) <= maxStreamed {
		if first, ok := p.stream.open(codec); ok {
			return p.finish(f, p.packStream(f, first))
		}
	}
	return p.pack(f)
}

// packStream compresses the gathered columns as part of the stream and sets the codec of f accordingly.
func (p *Packer) packStream(f *Frame, first bool) []byte {
	numbers := p.raw[:len(p.raw)-len(p.texts)]
	f.Codec = zstdNext
	if first {
		f.Codec = shapesFirst
	}
	p.stream.splitter.Begin(numbers)
	for c := (cursor{columns: p.columns, texts: p.texts}); len(c.columns[columnBodies]) > 0; {
		subject, _ := c.number(columnSubjects)
		body, _ := c.number(columnBodies)
		text, _ := cut(&c.texts, subject+body)
		p.stream.splitter.Add(text, int(subject))
	}
	front, back := p.stream.splitter.End()
	return p.stream.next(binary.AppendUvarint(nil, uint64(len(front)+len(back))), front, back)
}

// Close releases the stream's resources. The Packer may be reused.
func (p *Packer) Close() { p.stream.end() }

// gather concatenates the columns in p.raw.
func (p *Packer) gather(codec Codec) *Frame {
	p.raw = p.raw[:0]
	for _, column := range p.columns {
		p.raw = append(binary.AppendUvarint(p.raw, uint64(len(column))), column...)
	}
	p.raw = append(p.raw, p.texts...)
	return &Frame{First: p.first, Count: p.count, Raw: uint32(len(p.raw)), Codec: codec}
}

// finish sets the payload of f and resets the Packer.
func (p *Packer) finish(f *Frame, packed []byte) *Frame {
	f.Payload = bytes.Clone(packed)
	for i := range p.columns {
		p.columns[i] = shrink(p.columns[i])
	}
	p.packed = shrink(p.packed)
	p.header = shrink(p.header)
	p.texts = shrink(p.texts)
	p.raw = shrink(p.raw)
	p.count = 0
	p.size = 0
	return f
}

// shrink empties b and drops an unusually large buffer, so that one large entry does not pin memory for the life of a
// link.
func shrink(b []byte) []byte {
	if cap(b) > 1<<20 {
		return nil
	}
	return b[:0]
}
