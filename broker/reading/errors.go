package reading

import "errors"

var (
	// ErrBeyondEnd is returned by reads and by Trim for an offset after the next one to be written. Retry within the
	// log's Extent.
	ErrBeyondEnd = errors.New("offset is beyond the log's end")
	// ErrReadGap stops a Reader that missed a delivery. Open a new one after the last offset returned.
	ErrReadGap = errors.New("delivery has a gap")
	// ErrReader stops a Reader on a server error, such as a deleted consumer. Open a new one.
	ErrReader = errors.New("reading ended")
)
