package verify

import "errors"

var (
	// ErrDigest indicates that a string is not a valid digest. The caller should treat the sender as faulty.
	ErrDigest = errors.New("not a digest")
	// ErrStep indicates that a step does not divide a block evenly. Callers use 1024 or 1.
	ErrStep = errors.New("invalid step")
	// ErrOrder indicates that entries were out of order or outside the range, which is a fault in the holder that read
	// them.
	ErrOrder = errors.New("entry out of order")
	// ErrAnswer indicates that a holder's reply does not cover the requested pieces in order. Verify records it in the
	// report and continues without that holder.
	ErrAnswer = errors.New("reply does not match the request")
	// ErrHolders indicates that Verify was given no holder, or two for one region.
	ErrHolders = errors.New("holders can't be compared")
)
