package part

import (
	"errors"
	"fmt"

	"geomq/geo"
)

var (
	// ErrNoCopy means that this broker does not store a part.
	ErrNoCopy = errors.New("this broker has no copy of the log")
	// ErrClosed means that a copy has been removed, or its broker has stopped.
	ErrClosed = errors.New("the broker's copy of the log is closed")
)

// HoleError means that a Store has no readable entry at some offsets. They may extend beyond the range that was read.
type HoleError struct {
	Offsets geo.Range
	// Corrupt is set if an entry is stored there, but fails its checks.
	Corrupt bool
}

func (e *HoleError) Error() string { return fmt.Sprintf("no readable entry at offsets %s", e.Offsets) }

// DamageError means that an entry is missing or corrupt, without a recorded reason.
type DamageError struct {
	Part   geo.CommitLog
	Offset geo.Offset
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("offset %d of %s is missing or corrupt, and its readers wait for the repair; see geomq status", e.Offset, e.Part)
}
