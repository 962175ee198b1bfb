package part

import "geomq/geo/entry"

// Batch is the result of Store.ReadBatch. It is reused, so that reading allocates nothing per entry in the steady state.
type Batch struct {
	// Uncached is set by a caller that checks the disk, or scans slowly. The Store then neither uses nor fills its cache, if it can.
	Uncached bool
	// Entries are in the canonical form. They are valid until the Batch, or an uncached one of the same Store, is filled again.
	Entries []entry.Entry
	// Holes are the holes before and between the entries, and one that ends the log, in ascending order.
	Holes []HoleError
	// End is set if the copy had no further entries.
	End bool
	// Buffer has the bytes of the entries.
	Buffer []byte
}

// Reset empties the Batch, and keeps its memory and Uncached.
func (b *Batch) Reset() {
	*b = Batch{Uncached: b.Uncached, Entries: b.Entries[:0], Holes: b.Holes[:0], Buffer: b.Buffer[:0]}
}
