package chunk

import (
	"encoding/binary"
	"slices"

	"geomq/geo"
	"geomq/geo/varint"
)

// The content of a chunk has four parts. Its integers are varints, and compress.go describes a section.
//
//	meta     first offset - 1 | covered offsets | marker (0 or 1) | holes | Totals.Bytes | MaxKept | summary
//	columns  a section: the differences between consecutive times | the subjects' lengths |
//	         the headers' lengths + 1, or 0 for none | the bodies' lengths | the subjects
//	payload  a section: the header and the body of each entry
//	kept     runs of entries: length << 1 + constant | the first Kept minus the previous entry's
//
// The entries of a run have a constant Kept, or else a constant difference between Kept and Time. The first run is relative to the
// first Time. Kept is outside the sections, because it differs between regions that have the same entries.

// Meta is what can be known about a chunk without decompressing it.
type Meta struct {
	Stats
	Marker bool
	// Holes are the covered offsets without an entry.
	Holes   geo.Ranges
	Summary Summary
}

// Append appends the encoding of m.
func (m *Meta) Append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(m.Covers.First-1))
	b = binary.AppendUvarint(b, m.Covers.Len())
	b = binary.AppendUvarint(b, bit(m.Marker))
	b = varint.AppendRanges(b, m.Holes)
	b = binary.AppendUvarint(b, uint64(m.Bytes))
	b = binary.AppendVarint(b, m.MaxKept)
	return varint.AppendBytes(b, m.Summary)
}

// ReadMeta reads what Meta.Append has written, or makes r fail. The summary aliases the input.
func ReadMeta(r *varint.Reader) (m Meta) {
	previous := r.Offset(0)
	m.Covers = geo.Range{First: previous + 1, Last: r.Offset(previous)}
	m.Marker = r.UpTo(1) == 1
	m.Holes = r.Ranges()
	m.Bytes = r.UpTo(MaxEntryBytes)
	m.MaxKept = r.Int()
	m.Summary = r.Bytes()
	m.Entries = int64(m.Covers.Len() - m.Holes.Len())

	r.Require(m.Covers.Len() > 0)
	r.Require(m.Entries <= geo.BlockSize)
	r.Require(m.Entries == 0 || !m.Marker)
	if n := len(m.Holes); n > 0 {
		r.Require(m.Covers.First <= m.Holes[0].First && m.Holes[n-1].Last <= m.Covers.Last)
	}
	return m
}

// Encode appends c to dst. The result must be sealed before it is stored or sent.
func Encode(dst []byte, c *Chunk, compression Compression) []byte {
	start := len(dst)
	dst = append(dst, Magic...)
	dst = append(dst, make([]byte, HeaderBytes-len(Magic))...)
	meta := Meta{Stats: c.Stats, Marker: c.Marker, Holes: c.Holes(), Summary: c.summary}
	if meta.Summary == nil {
		meta.Summary = summarize(c)
	}
	dst = meta.Append(dst)
	dst = append(dst, c.sections...)
	if c.sections == nil {
		dst = appendSection(dst, c.columns(), min(compression, Zstd))
		dst = appendSection(dst, c.payload, compression)
	}
	dst = appendKept(dst, c.rows)
	le.PutUint32(dst[start+sizeAt:], uint32(len(dst)-start))
	return dst
}

func (c *Chunk) columns() []byte {
	const typicalRowBytes = 8
	b := make([]byte, 0, typicalRowBytes*len(c.rows)+len(c.subjects))
	var previous int64
	for i := range c.rows {
		b = binary.AppendVarint(b, c.rows[i].time-previous)
		previous = c.rows[i].time
	}
	for i := range c.rows {
		subject, _, _ := c.lengths(i)
		b = binary.AppendUvarint(b, uint64(subject))
	}
	for i := range c.rows {
		_, header, _ := c.lengths(i)
		b = binary.AppendUvarint(b, uint64(header)+bit(c.rows[i].hasHeader))
	}
	for i := range c.rows {
		_, _, body := c.lengths(i)
		b = binary.AppendUvarint(b, uint64(body))
	}
	return append(b, c.subjects...)
}

func appendKept(b []byte, rows []row) []byte {
	if len(rows) == 0 {
		return b
	}
	previous := rows[0].time
	for len(rows) > 0 {
		first := &rows[0]
		sameKept := 1
		for sameKept < len(rows) && rows[sameKept].kept == first.kept {
			sameKept++
		}
		sameLag := 1
		for sameLag < len(rows) && rows[sameLag].kept-rows[sameLag].time == first.kept-first.time {
			sameLag++
		}
		length := max(sameKept, sameLag)
		b = binary.AppendUvarint(b, uint64(length)<<1+bit(sameKept > sameLag))
		b = binary.AppendVarint(b, first.kept-previous)
		previous = rows[length-1].kept
		rows = rows[length:]
	}
	return b
}

// Detail selects how much of a chunk is decoded.
type Detail int

const (
	// Subjects is everything but headers and bodies.
	Subjects Detail = iota + 1
	// Entries is everything.
	Entries
)

// DecodeMeta returns the Meta of a chunk that has been verified. Its summary aliases encoded.
func DecodeMeta(encoded []byte) (Meta, error) {
	r := contentOf(encoded)
	meta := ReadMeta(r)
	if r.Failed() {
		return Meta{}, ErrCorrupt
	}
	return meta, nil
}

// Decode decodes a chunk that has been verified. The result shares no memory with encoded.
func Decode(encoded []byte, detail Detail) (*Chunk, error) {
	return new(Decoder).Decode(encoded, detail)
}

// Decoder decodes one chunk after the other into the same memory. The zero value is ready for use.
type Decoder struct {
	rows             []row
	columns, payload []byte
}

// Decode is like the function Decode, but its result is valid only until the next call.
func (d *Decoder) Decode(encoded []byte, detail Detail) (*Chunk, error) {
	r := contentOf(encoded)
	meta := ReadMeta(r)
	columns, payload, _ := readSections(r)
	if r.Failed() || int64(columns.size+payload.size) > meta.Bytes { // the columns of an entry are smaller than its overhead
		return nil, ErrCorrupt
	}
	c, err := d.decodeSections(&meta, columns, payload, detail)
	if err != nil {
		return nil, err
	}
	if !c.readKept(r) || !c.matchesStats() {
		return nil, ErrCorrupt
	}
	return c, nil
}

// decodeSections returns a chunk whose entries have no Kept yet.
func (d *Decoder) decodeSections(meta *Meta, columns, payload section, detail Detail) (_ *Chunk, err error) {
	if d.columns, err = columns.decompress(d.columns); err != nil {
		return nil, err
	}
	d.rows = rowsOf(meta, d.rows)
	c := &Chunk{Stats: meta.Stats, Marker: meta.Marker, rows: d.rows}
	if !c.readColumns(varint.NewReader(d.columns), int64(payload.size)) {
		return nil, ErrCorrupt
	}
	if detail == Entries {
		if d.payload, err = payload.decompress(d.payload); err != nil {
			return nil, err
		}
		c.payload = d.payload
	}
	return c, nil
}

// readSections also returns the bytes of both sections.
func readSections(r *varint.Reader) (columns, payload section, both []byte) {
	start := *r
	columns = readSection(r)
	payload = readSection(r)
	return columns, payload, start.Next(start.Len() - r.Len())
}

func contentOf(encoded []byte) *varint.Reader {
	r := varint.NewReader(encoded)
	r.Next(HeaderBytes)
	return r
}

// rowsOf returns a row for each offset that has an entry, in the memory of spare if that is large enough.
func rowsOf(m *Meta, spare []row) []row {
	rows := slices.Grow(spare[:0], int(m.Entries))
	for _, run := range m.Holes.Without(m.Covers) {
		for offset := run.First; offset <= run.Last; offset++ {
			rows = append(rows, row{offset: offset})
		}
	}
	return rows
}

// readColumns reports whether the columns are valid, and describe a payload of the given size.
func (c *Chunk) readColumns(r *varint.Reader, payloadBytes int64) bool {
	var time, subjectEnd, end int64
	for i := range c.rows {
		time += r.Int()
		c.rows[i].time = time
	}
	for i := range c.rows {
		subjectEnd += r.UpTo(MaxEntryBytes - subjectEnd)
		c.rows[i].subjectEnd = uint32(subjectEnd)
	}
	for i := range c.rows {
		length := r.UpTo(payloadBytes + 1)
		c.rows[i].hasHeader = length > 0
		c.rows[i].headerEnd = uint32(max(length-1, 0)) // the next loop adds its start
	}
	for i := range c.rows {
		end += int64(c.rows[i].headerEnd)
		c.rows[i].headerEnd = uint32(end)
		end += r.UpTo(payloadBytes - end)
		c.rows[i].bodyEnd = uint32(end)
	}
	c.subjects = r.Next(int(subjectEnd))
	c.text = string(c.subjects)
	return r.Done() && end == payloadBytes
}

func (c *Chunk) readKept(r *varint.Reader) bool {
	if len(c.rows) == 0 {
		return r.Done()
	}
	previous := c.rows[0].time
	for rows := c.rows; len(rows) > 0; {
		run := r.UpTo(int64(len(rows))<<1 + 1)
		length := run >> 1
		if length == 0 {
			return false
		}
		kept := previous + r.Int()
		lag := kept - rows[0].time
		for i := range length {
			if run&1 == 0 {
				kept = rows[i].time + lag
			}
			rows[i].kept = kept
		}
		previous = kept
		rows = rows[length:]
	}
	return r.Done()
}

// matchesStats reports whether the rows are from one block, and agree with the Stats.
func (c *Chunk) matchesStats() bool {
	totals, maxKept := c.measure()
	n := len(c.rows)
	oneBlock := n == 0 || geo.BlockOf(c.rows[0].offset) == geo.BlockOf(c.rows[n-1].offset)
	return oneBlock && totals == c.Totals && maxKept == c.MaxKept
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}
