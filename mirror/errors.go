package mirror

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// Errors that end a link's session. The link reconnects after each of them; callers see them only in Status and in the
// log.
var (
	// ErrMessage indicates that a received message is corrupt or not part of the protocol.
	ErrMessage = errors.New("damaged message")
	// ErrFrame indicates that a frame's payload does not match its header.
	ErrFrame = errors.New("damaged frame")
)

// GapError indicates that a holder is missing offsets of a log. The link halts until an operator decides, because
// continuing would lose entries silently.
type GapError struct {
	Log     geo.CommitLog
	Missing geo.Range
	At      geo.Region
}

func (e *GapError) Error() string {
	return fmt.Sprintf("offsets %s of %s are missing at %s for no recorded reason: compare its holders with `geomq verify %s`", e.Missing, e.Log, e.At, e.Log)
}
