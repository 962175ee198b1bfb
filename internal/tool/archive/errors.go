package archive

import (
	"errors"
	"fmt"

	"geomq/geo"
)

var (
	// ErrNoLog means that a source has no part that a Selection names.
	ErrNoLog = errors.New("no such log")
	// ErrNoData means that a directory is not the data directory of a node with logs.
	ErrNoData = errors.New("no logs are stored there")
)

// DamageError reports entries that cannot be read. They may have any subject.
type DamageError struct {
	// Part and Offsets are zero if it is unknown which entries are lost, as for a damaged WAL.
	Part    geo.CommitLog
	Offsets geo.Ranges
	// Err is the cause, or nil if nothing is known except that the entries are missing.
	Err error
}

func (e *DamageError) Error() string {
	if len(e.Offsets) == 0 {
		return e.Err.Error()
	}
	text := fmt.Sprintf("%s of %s: missing or corrupt", e.Offsets.Offsets(), e.Part)
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

// damageAt returns the error with which a storage reports unreadable offsets.
func damageAt(offsets geo.Range, cause error) *DamageError {
	return &DamageError{Offsets: geo.Ranges(nil).Add(offsets), Err: cause}
}
