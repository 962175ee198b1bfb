package appending

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// ErrSequence is returned by Append, as a *SequenceError, if the offsets are not consecutive. Nothing was sent, and the
// Appender remains usable.
var ErrSequence = errors.New("entries are not consecutive")

// SequenceError is ErrSequence with the offsets.
type SequenceError struct {
	Stream    string
	Want, Got geo.Offset
}

func (e *SequenceError) Error() string {
	return fmt.Sprintf("stream %s: the next entry must have offset %d, not %d", e.Stream, e.Want, e.Got)
}

// Is matches ErrSequence.
func (e *SequenceError) Is(target error) bool { return target == ErrSequence }
