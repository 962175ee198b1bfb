package chunk

import (
	"math"
	"reflect"
	"slices"
	"sort"

	"geomq/geo"
	"geomq/geo/entry"
)

// Totals counts entries, and their bytes as JetStream's file store does.
type Totals struct{ Entries, Bytes int64 }

// Plus returns the sum of t and u.
func (t Totals) Plus(u Totals) Totals { return Totals{t.Entries + u.Entries, t.Bytes + u.Bytes} }

// Minus returns t without u.
func (t Totals) Minus(u Totals) Totals { return Totals{t.Entries - u.Entries, t.Bytes - u.Bytes} }

// EntryBytes returns what an entry adds to Totals.Bytes.
func EntryBytes(subject, header, body int) int64 {
	const overhead, headerOverhead = 30, 4
	size := int64(overhead + subject + header + body)
	if header > 0 {
		size += headerOverhead
	}
	return size
}

// Stats describes the entries of a chunk, or of consecutive chunks.
type Stats struct {
	Covers geo.Range
	Totals
	// MaxKept is the latest entry.Entry.Kept, or math.MinInt64 if there are no entries.
	MaxKept int64
}

// StatsAfter returns the Stats of no offsets, which can be extended by those after last.
func StatsAfter(last geo.Offset) Stats {
	return Stats{Covers: geo.Range{First: last + 1, Last: last}, MaxKept: math.MinInt64}
}

// Extend adds the offsets that follow those of s.
func (s *Stats) Extend(next Stats) {
	s.Covers.Last = next.Covers.Last
	s.Totals = s.Plus(next.Totals)
	s.MaxKept = max(s.MaxKept, next.MaxKept)
}

// Chunk is a chunk in memory. Its entries are numbered from 0.
type Chunk struct {
	Stats
	// Marker is set if the covered offsets are damage, and not holes.
	Marker bool

	// These are only appended to, so a copy of the struct is a snapshot.
	rows     []row
	subjects []byte
	text     string // a copy of subjects, so that a scan converts none
	payload  []byte // the header and the body of each entry; nil if only Subjects were decoded

	// These are set if the chunk has arrived in an encoded form; see packed.go.
	sections []byte
	summary  Summary
}

// row has the fixed fields of an entry. Each of its byte strings begins where the previous one in the same buffer ends.
type row struct {
	offset                         geo.Offset
	time, kept                     int64
	subjectEnd, headerEnd, bodyEnd uint32
	hasHeader                      bool
}

// Len returns the number of entries.
func (c *Chunk) Len() int { return len(c.rows) }

// Memory returns the number of bytes that c occupies.
func (c *Chunk) Memory() int {
	fixed := int(reflect.TypeFor[Chunk]().Size()) + cap(c.rows)*int(reflect.TypeFor[row]().Size())
	return fixed + cap(c.subjects) + len(c.text) + cap(c.payload) + len(c.sections)
}

// Search returns the number of the first entry at or after an offset, or Len.
func (c *Chunk) Search(offset geo.Offset) int {
	return sort.Search(len(c.rows), func(i int) bool { return c.rows[i].offset >= offset })
}

// Offset returns the offset of entry i.
func (c *Chunk) Offset(i int) geo.Offset { return c.rows[i].offset }

// Kept returns the entry.Entry.Kept of entry i.
func (c *Chunk) Kept(i int) int64 { return c.rows[i].kept }

// Subject returns the subject of entry i. It shares the memory of all subjects of c, so clone it to retain it.
func (c *Chunk) Subject(i int) string {
	start, _ := c.starts(i)
	return c.text[start:c.rows[i].subjectEnd]
}

// TotalsOf returns what entry i adds to the totals.
func (c *Chunk) TotalsOf(i int) Totals {
	return Totals{Entries: 1, Bytes: EntryBytes(c.lengths(i))}
}

// Entry sets e to entry i. Its slices share the memory of c, and must not be modified. c must have more than its Subjects.
func (c *Chunk) Entry(i int, e *entry.Entry) {
	r := &c.rows[i]
	subjectStart, headerStart := c.starts(i)
	e.Offset = r.offset
	e.Time = r.time
	e.Kept = r.kept
	e.Subject = c.subjects[subjectStart:r.subjectEnd:r.subjectEnd]
	e.Header = nil
	if r.hasHeader {
		e.Header = c.payload[headerStart:r.headerEnd:r.headerEnd]
	}
	e.Body = c.payload[r.headerEnd:r.bodyEnd:r.bodyEnd]
}

// AppendEntries appends all entries, as Entry returns them.
func (c *Chunk) AppendEntries(entries []entry.Entry) []entry.Entry {
	entries = slices.Grow(entries, c.Len())
	for i := range c.Len() {
		entries = entries[:len(entries)+1]
		c.Entry(i, &entries[len(entries)-1])
	}
	return entries
}

// Holes returns the covered offsets without an entry.
func (c *Chunk) Holes() (holes geo.Ranges) {
	if uint64(len(c.rows)) == c.Covers.Len() {
		return nil
	}
	next := c.Covers.First
	for i := range c.rows {
		offset := c.rows[i].offset
		if offset > next {
			holes = append(holes, geo.Range{First: next, Last: offset - 1})
		}
		next = offset + 1
	}
	if next <= c.Covers.Last {
		holes = append(holes, geo.Range{First: next, Last: c.Covers.Last})
	}
	return holes
}

func (c *Chunk) starts(i int) (subject, header uint32) {
	if i == 0 {
		return 0, 0
	}
	return c.rows[i-1].subjectEnd, c.rows[i-1].bodyEnd
}

func (c *Chunk) lengths(i int) (subject, header, body int) {
	r := &c.rows[i]
	subjectStart, headerStart := c.starts(i)
	return int(r.subjectEnd - subjectStart), int(r.headerEnd - headerStart), int(r.bodyEnd - r.headerEnd)
}
