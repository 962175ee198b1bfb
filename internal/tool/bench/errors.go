package bench

import (
	"errors"

	"geomq/internal/tool/lab"
)

// ErrConfig means that a benchmark's configuration is invalid. The message names the field.
var ErrConfig = errors.New("nothing to measure")

// ErrStuck means that a node or replica did not start, or stalled. To see the node's log, reproduce it with geomq dev.
var ErrStuck = lab.ErrStuck

// ErrIncomplete means that a replica has the last entry but is missing others, which is a bug in the named side.
var ErrIncomplete = errors.New("the replica is missing entries")
