package part

import (
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// Batch is the result of Store.ReadBatch. It is reused, so that reading allocates nothing per entry in the steady state.
type Batch struct {
	// Uncached is set by a caller that checks the disk, or scans slowly. The Store then neither uses nor fills its cache, if it can.
	Uncached bool
	// Sequential is set by a caller that reads each entry once. The Store then caches no entries, and exceeds maxBytes to finish a chunk.
	Sequential bool
	// StoredOnly makes the copy end before the entries that are not in a stored chunk yet.
	StoredOnly bool

	// Entries are in the canonical form. They are valid until the Batch, or another one of the same Store, is filled again.
	Entries []entry.Entry
	// Chunks are the stored chunks that a Sequential read has passed whole, if they are worth sending as they are. They stay valid.
	Chunks []chunk.Packed
	// Holes are the holes before and between the entries, and one that ends the log, in ascending order.
	Holes []HoleError
	// End is set if the copy had no further entries.
	End bool
	// Buffer has the bytes of the entries.
	Buffer []byte
}

// Reset empties the Batch, and keeps its memory and what its caller has set.
func (b *Batch) Reset() {
	clear(b.Chunks)
	b.Entries = b.Entries[:0]
	b.Chunks = b.Chunks[:0]
	b.Holes = b.Holes[:0]
	b.End = false
	b.Buffer = b.Buffer[:0]
}
