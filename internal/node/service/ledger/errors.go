package ledger

import "errors"

var (
	// ErrUnknown means that the ledger has no record with that ID.
	ErrUnknown = errors.New("no such record in the ledger")
	// ErrRecord means that a stored record is corrupt. Other records remain readable.
	ErrRecord = errors.New("corrupt ledger record")
)
