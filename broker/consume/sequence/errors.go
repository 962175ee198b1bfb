package sequence

import "errors"

var (
	// ErrConflict is returned by Store.Append if another broker has taken the offset.
	ErrConflict = errors.New("another broker has extended the order")
	// ErrNotIssued means that a number is higher than any that its region can have issued.
	ErrNotIssued = errors.New("no region has issued this sequence")
	// ErrRecord means that an entry of an order log is not a valid record.
	ErrRecord = errors.New("invalid record of an order log")
	// ErrExhausted means that a region has no sequence numbers left for a log.
	ErrExhausted = errors.New("the region has no unused sequence numbers")
)
