package commitlog

import "errors"

var (
	// ErrGap means that an import does not continue the log.
	ErrGap = errors.New("the chunks begin after the end of the log")
	// ErrState means that bytes are not the encoding of a State.
	ErrState = errors.New("invalid state of a commit log")

	// errRetry means that a segment or its index was replaced while it was being read.
	errRetry = errors.New("the segment has changed")
)
