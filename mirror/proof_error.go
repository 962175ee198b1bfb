package mirror

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// Damage describes how a block differs from its seal. Its values appear in status output and metrics, so they are never
// renamed.
type Damage string

// The kinds of damage.
const (
	// Damaged means that an entry differs from the one that the origin sealed, or cannot be read.
	Damaged Damage = "damaged"
	// Missing means that an entry is missing, and neither the seal nor a Deletion explains it.
	Missing Damage = "lacking"
)

// BlockError indicates that a holder's copy of a block does not match the block's seal. A source receives it instead of
// the block's entries and refuses with CauseGap: a corrupt entry is equivalent to a missing one, and another holder may
// have it. Package scrub fetches the block from that holder.
type BlockError struct {
	Log     geo.CommitLog
	Block   geo.Block
	At      geo.Region
	Kind    Damage
	Missing geo.Ranges // set for Missing only
	Err     error      // set if an entry cannot be read
}

func (e *BlockError) Error() string {
	return e.Summary() + ": it is repaired automatically once another holder serves it; see geomq status"
}

// Summary is like Error without the advice.
func (e *BlockError) Summary() string {
	what := "is corrupt"
	switch {
	case e.Kind == Missing:
		what = fmt.Sprintf("is missing %s from offset %d", geo.Entries(e.Missing.Len()), e.first())
	case e.Err != nil:
		what = fmt.Sprintf("cannot be read (%v)", e.Err)
	}
	return fmt.Sprintf("block %d (offsets %s) of %s %s in %s", e.Block, e.Block.Range(), e.Log, what, e.At)
}

func (e *BlockError) first() geo.Offset {
	if len(e.Missing) == 0 {
		return e.Block.Range().First
	}
	return e.Missing[0].First
}

func (e *BlockError) Unwrap() error { return e.Err }

// Cause returns the cause with which a source ends its session on e.
func (e *BlockError) Cause() Cause { return CauseGap }

// errUnverifiable indicates that a block cannot be compared with its seal because retention or an operator has removed
// part of it.
var errUnverifiable = errors.New("only part of the block is stored here")
