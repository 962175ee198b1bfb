package geo

import "time"

// Extent is a snapshot of one holder's copy of a CommitLog.
type Extent struct {
	// First is the oldest retained offset, and Last the newest. An empty log has First = Last + 1.
	First Offset `json:"first"`
	Last  Offset `json:"last"`
	// Entries is the number of entries, which is less than Last-First+1 if there are holes.
	Entries uint64 `json:"entries"`
	// Bytes is their size in the holder's store.
	Bytes uint64 `json:"bytes"`
	// LastTime is when the holder stored the entry at Last, or zero if it never stored any.
	LastTime time.Time `json:"last_time"`
	// Epochs is the CommitLog's epoch table as the holder knows it.
	Epochs Epochs `json:"epochs"`
}

// Range returns the offsets from First to Last.
func (e Extent) Range() Range { return Range{First: e.First, Last: e.Last} }

// Seal is the digest of one aligned block of a CommitLog. The origin writes it once, when the block is full.
type Seal struct {
	Block Block
	// Digest is entry.Combine over the digests of the block's offsets.
	Digest [16]byte
	// Absent lists the offsets in the block that the origin knows to be holes. It is usually empty.
	Absent []Offset
}
