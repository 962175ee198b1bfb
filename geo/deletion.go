package geo

import (
	"fmt"
	"strings"
	"time"
)

// Deletion records that the origin intentionally removes entries from one block. It is written before the removal, so
// that the gap can always be explained. The deletions of a CommitLog are numbered consecutively from 1, identically in
// every holder. The oldest expire once retention has passed them.
type Deletion struct {
	Number uint64
	Block  Block
	// Offsets are the deleted offsets in ascending order, and Digests the digests of their entries, which keep the
	// block's seal verifiable.
	Offsets []Offset
	Digests [][16]byte
	// At is the time of the deletion, in Unix nanoseconds.
	At int64
	// Reason is the operator's explanation.
	Reason string
	// AfterExpired is set by a receiver, and is neither stored nor sent. It indicates that the receiver lacks the
	// deletions before this one, and that they have expired at the holder.
	AfterExpired bool
}

// LostPrefix starts the Reason of a deletion that records the loss of entries. It is stored, so it must not change.
const LostPrefix = "lost: "

// Lost reports whether d records the loss of entries. Their digests are unknown and zero, so a seal that was made earlier cannot be
// verified.
func (d Deletion) Lost() bool {
	return strings.HasPrefix(d.Reason, LostPrefix) && len(d.Digests) > 0 && d.Digests[0] == [16]byte{}
}

// When returns At as a time.Time.
func (d Deletion) When() time.Time { return time.Unix(0, d.At) }

// Validate returns an error wrapping ErrDeletion if d is inconsistent.
func (d Deletion) Validate() error {
	switch {
	case d.Number == 0:
		return fmt.Errorf("%w: it has no number", ErrDeletion)
	case len(d.Offsets) == 0 || len(d.Offsets) > BlockSize:
		return fmt.Errorf("%w: it names %d offsets", ErrDeletion, len(d.Offsets))
	case len(d.Digests) != len(d.Offsets):
		return fmt.Errorf("%w: it has %d digests for %d offsets", ErrDeletion, len(d.Digests), len(d.Offsets))
	}
	for i, o := range d.Offsets {
		outOfOrder := i > 0 && o <= d.Offsets[i-1]
		if outOfOrder || !d.Block.Range().Contains(o) {
			return fmt.Errorf("%w: offset %d is out of order or outside block %d", ErrDeletion, o, d.Block)
		}
	}
	return nil
}
