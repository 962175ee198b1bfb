package geo

import (
	"fmt"
	"time"
)

// Offset is the position of an entry in its CommitLog, which clients see as its stream sequence. The first entry of a
// log has offset 1; offset 0 means "before the first".
type Offset uint64

// GrowthBound returns how many offsets a log skips for a time in which its growth is unknown, as since a backup:
// a million per second, with ten more seconds for clock skew. The result is at most one billion, because a region that runs
// 0.5.0 gets the gap too. Its JetStream consumers step through one, at about 15 ns per offset, if they have unacknowledged messages on
// both sides of it.
func GrowthBound(unknown time.Duration) Offset {
	const skewSeconds, perSecond, limit = 10, 1_000_000, 1_000_000_000
	seconds := Offset(max(unknown, 0) / time.Second)
	return min((seconds+skewSeconds)*perSecond, limit)
}

// BlockSize is how many offsets one seal covers.
const BlockSize = 1024

// Block is the index of an aligned range of BlockSize offsets. Block 0 holds the offsets 1 to 1024.
type Block uint64

// BlockOf returns the block that holds o, which must not be 0.
func BlockOf(o Offset) Block { return Block((o - 1) / BlockSize) }

// Range returns the offsets of b, first and last included.
func (b Block) Range() Range {
	return Range{First: Offset(b)*BlockSize + 1, Last: (Offset(b) + 1) * BlockSize}
}

// Range is an inclusive range of offsets. It is empty if Last is less than First.
type Range struct {
	First Offset `json:"first"`
	Last  Offset `json:"last"`
}

// Len returns the number of offsets in r.
func (r Range) Len() uint64 {
	if r.Last < r.First {
		return 0
	}
	return uint64(r.Last-r.First) + 1
}

// Contains reports whether o is in r.
func (r Range) Contains(o Offset) bool { return r.First <= o && o <= r.Last }

// Intersect returns the offsets in both r and s. The result may be empty.
func (r Range) Intersect(s Range) Range {
	return Range{First: max(r.First, s.First), Last: min(r.Last, s.Last)}
}

// String writes r as "5…9", "5" or "none".
func (r Range) String() string {
	switch r.Len() {
	case 0:
		return "none"
	case 1:
		return fmt.Sprint(uint64(r.First))
	}
	return fmt.Sprintf("%d…%d", r.First, r.Last)
}
