package chunk

import (
	"math"

	"geomq/geo"
	"geomq/geo/varint"
)

// Packed is a chunk without holes as a link sends it. It has only the two sections, which are the same in every region.
type Packed struct {
	Offsets  geo.Range
	Sections []byte
}

// Pack returns the packed form of a chunk that has been verified. It aliases encoded. Pack reports false if the chunk has holes.
func Pack(encoded []byte) (Packed, bool) {
	r := contentOf(encoded)
	meta := ReadMeta(r)
	_, _, sections := readSections(r)
	return Packed{Offsets: meta.Covers, Sections: sections}, !r.Failed() && len(meta.Holes) == 0
}

// Size returns the size of the sections after decompression.
func (p Packed) Size() int {
	columns, payload, _ := readSections(varint.NewReader(p.Sections))
	return columns.size + payload.size
}

// Unpack is like Decode for a packed chunk, which need not be valid. The result aliases p, and Encode copies its sections instead
// of compressing them again. The Kept of each entry is its Time.
func (d *Decoder) Unpack(p Packed, detail Detail) (*Chunk, error) {
	r := varint.NewReader(p.Sections)
	columns, payload, sections := readSections(r)
	oneBlock := p.Offsets.First > 0 && p.Offsets.Len() > 0 && geo.BlockOf(p.Offsets.First) == geo.BlockOf(p.Offsets.Last)
	if !r.Done() || !oneBlock {
		return nil, ErrCorrupt
	}
	meta := Meta{Stats: Stats{Covers: p.Offsets, Totals: Totals{Entries: int64(p.Offsets.Len())}}}
	c, err := d.decodeSections(&meta, columns, payload, detail)
	if err != nil {
		return nil, err
	}
	for i := range c.Len() {
		if c.Subject(i) == "" {
			return nil, ErrCorrupt
		}
	}
	c.sections = sections
	c.Stamp(func(time int64) int64 { return time })
	if c.Bytes > MaxEntryBytes || int64(columns.size+payload.size) > c.Bytes { // Decode would reject its encoding
		return nil, ErrCorrupt
	}
	return c, nil
}

// Stamp sets the Kept of each entry of an unpacked chunk, in order, to the result for its Time.
func (c *Chunk) Stamp(kept func(time int64) int64) {
	for i := range c.rows {
		c.rows[i].kept = kept(c.rows[i].time)
	}
	c.Totals, c.MaxKept = c.measure()
}

func (c *Chunk) measure() (totals Totals, maxKept int64) {
	maxKept = math.MinInt64
	for i := range c.rows {
		totals = totals.Plus(c.TotalsOf(i))
		maxKept = max(maxKept, c.rows[i].kept)
	}
	return totals, maxKept
}

// Load decodes the Subjects of a chunk that has been verified. The result aliases encoded, so that Encode only has to copy it,
// and Expand can decode the rest.
func Load(encoded []byte) (*Chunk, error) {
	c, err := Decode(encoded, Subjects)
	if err != nil {
		return nil, err
	}
	r := contentOf(encoded)
	c.summary = ReadMeta(r).Summary
	_, _, c.sections = readSections(r)
	return c, nil
}

// IsExpanded reports whether c has its headers and bodies in memory, or has no sections to decode them from.
func (c *Chunk) IsExpanded() bool { return c.payload != nil || c.sections == nil }

// Expand returns c with its headers and bodies. It does not change c.
func (c *Chunk) Expand() (*Chunk, error) {
	if c.IsExpanded() {
		return c, nil
	}
	_, payload, _ := readSections(varint.NewReader(c.sections))
	expanded := *c
	var err error
	if expanded.payload, err = payload.decompress(nil); err != nil {
		return nil, err
	}
	return &expanded, nil
}
