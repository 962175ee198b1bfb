package chunk

import (
	"fmt"
	"slices"
	"sort"
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
)

// MaxEntryBytes limits the size of an entry, and of the entries at which a Builder completes a chunk.
const MaxEntryBytes = 96 << 20

// Builder divides entries, holes and damage into chunks that cover every offset once. It has a queue of complete chunks, and
// one open chunk.
type Builder struct {
	limit    int64
	last     geo.Offset
	complete []*Chunk
	open     *Chunk           // nil if the complete chunks end at last
	text     *strings.Builder // of the open chunk

	// These are the largest sizes since the last Cut, so that a busy log allocates each buffer once.
	rows, subjectBytes, payloadBytes int
}

// NewBuilder returns a Builder for the offsets after last. A chunk is complete when its entries have limit bytes, or at the end of
// a block. An entry of that size has a chunk of its own.
func NewBuilder(last geo.Offset, limit int) Builder {
	return Builder{last: last, limit: int64(min(limit, MaxEntryBytes/2))}
}

// Last returns the last offset that has been covered.
func (b *Builder) Last() geo.Offset { return b.last }

// Add copies an entry, whose offset must be after Last, and returns what it adds to the totals. The offsets between are a hole.
func (b *Builder) Add(e *entry.Entry) Totals {
	size := EntryBytes(len(e.Subject), len(e.Header), len(e.Body))
	if e.Offset <= b.last || size > MaxEntryBytes {
		panic(fmt.Sprintf("chunk: cannot add %d bytes at offset %d after offset %d", size, e.Offset, b.last))
	}
	block := geo.BlockOf(e.Offset)
	if c := b.open; c != nil && c.Len() > 0 && (size >= b.limit || geo.BlockOf(c.Offset(0)) != block) {
		b.finish()
	}
	c := b.extend(e.Offset, false)
	if c.rows == nil {
		c.rows = make([]row, 0, b.rows)
		c.subjects = make([]byte, 0, b.subjectBytes)
		b.text = new(strings.Builder)
		b.text.Grow(b.subjectBytes)
		c.payload = make([]byte, 0, b.payloadBytes)
	}
	r := row{offset: e.Offset, time: e.Time, kept: e.Kept, hasHeader: e.Header != nil}
	c.subjects = append(c.subjects, e.Subject...)
	b.text.Write(e.Subject)
	c.text = b.text.String()
	r.subjectEnd = uint32(len(c.subjects))
	if needed := len(e.Header) + len(e.Body); cap(c.payload)-len(c.payload) < needed {
		c.payload = slices.Grow(c.payload, max(needed, len(c.payload))) // append would grow by a quarter, and copy five times as much
	}
	c.payload = append(c.payload, e.Header...)
	r.headerEnd = uint32(len(c.payload))
	c.payload = append(c.payload, e.Body...)
	r.bodyEnd = uint32(len(c.payload))
	c.rows = append(c.rows, r)
	c.Entries++
	c.Bytes += size
	c.MaxKept = max(c.MaxKept, e.Kept)

	isFull := c.Bytes >= b.limit || e.Offset == block.Range().Last
	if isFull && size < b.limit {
		b.rows = max(b.rows, len(c.rows))
		b.subjectBytes = max(b.subjectBytes, len(c.subjects))
		b.payloadBytes = max(b.payloadBytes, len(c.payload))
	}
	if isFull {
		b.finish()
	}
	return Totals{Entries: 1, Bytes: size}
}

// Skip covers the offsets after Last and through last as a hole.
func (b *Builder) Skip(last geo.Offset) {
	if last > b.last {
		b.extend(last, false)
	}
}

// Lose covers the offsets after Last and through last as damage.
func (b *Builder) Lose(last geo.Offset) {
	if last > b.last {
		b.extend(last, true)
	}
}

// Push adds a complete chunk, which must begin after Last.
func (b *Builder) Push(c *Chunk) {
	if c.Covers.First != b.last+1 {
		panic(fmt.Sprintf("chunk: cannot add offsets %s after offset %d", c.Covers, b.last))
	}
	b.finish()
	b.complete = append(b.complete, c)
	b.last = c.Covers.Last
}

// Cut completes the open chunk.
func (b *Builder) Cut() {
	b.finish()
	b.rows = 0
	b.subjectBytes = 0
	b.payloadBytes = 0
}

// Complete returns the queue of complete chunks, which is valid until the next change.
func (b *Builder) Complete() []*Chunk { return b.complete }

// Pop removes and returns the oldest complete chunk, or returns nil.
func (b *Builder) Pop() *Chunk {
	if len(b.complete) == 0 {
		return nil
	}
	c := b.complete[0]
	b.complete[0] = nil
	b.complete = b.complete[1:]
	if len(b.complete) == 0 {
		b.complete = nil
	}
	return c
}

// Find returns the chunk that covers an offset, or a snapshot of the open one. The offset must not have been popped.
func (b *Builder) Find(offset geo.Offset) *Chunk {
	i := sort.Search(len(b.complete), func(i int) bool { return b.complete[i].Covers.Last >= offset })
	if i < len(b.complete) {
		return b.complete[i]
	}
	return new(*b.open)
}

// extend returns an open chunk of the wanted kind that ends at last.
func (b *Builder) extend(last geo.Offset, marker bool) *Chunk {
	if b.open != nil && b.open.Marker != marker {
		b.finish()
	}
	if b.open == nil {
		b.open = &Chunk{Stats: StatsAfter(b.last), Marker: marker}
	}
	b.open.Covers.Last = last
	b.last = last
	return b.open
}

func (b *Builder) finish() {
	if b.open != nil {
		b.complete = append(b.complete, b.open)
		b.open = nil
		b.text = nil
	}
}
