package logreader

import "errors"

// ErrReader stops a Reader whose copy has been closed, or that cannot reach the log's leader. Open a new one.
var ErrReader = errors.New("reading ended")
