package broker

import (
	"geomq/internal/broker/blocks"
)

type (
	// BlockFiles is this broker's copy of a log, for finding and repairing damage.
	BlockFiles = blocks.Copy
	// BlockCheck is the result of verifying the checksums in one block file.
	BlockCheck = blocks.Check
)

// ErrNotInPlace means that a copy can be repaired only by fetching all of it again.
var ErrNotInPlace = blocks.ErrNotInPlace
