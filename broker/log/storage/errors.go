package storage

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

var (
	// ErrJournalName is returned by Open for an invalid journal name.
	ErrJournalName = errors.New("invalid journal name")
	// ErrKeyExists is returned if a key already has a different record, which RecordOf returns.
	ErrKeyExists = errors.New("the key already has a different record")
	// ErrKey is returned for a key of more than 256 bytes.
	ErrKey = errors.New("invalid journal key")
	// ErrTooLarge is returned for a record of more than Journal.MaxData bytes.
	ErrTooLarge = errors.New("record is too large")
	// ErrNotFlushed means that a record is stored but could not be synced, so a power failure may lose it. Repeat the
	// write once the disk has recovered.
	ErrNotFlushed = errors.New("record is not flushed")
	// ErrJournal means that a journal contains a malformed record.
	ErrJournal = errors.New("corrupt journal")
)

// takenError is ErrKeyExists with the existing record.
type takenError struct{ existing Record }

func (e *takenError) Error() string {
	return fmt.Sprintf("the key already has a different record, number %d", e.existing.Seq)
}

// Is matches ErrKeyExists.
func (e *takenError) Is(target error) bool { return target == ErrKeyExists }

var (
	// ErrBeyondEnd is returned by reads and by Trim for an offset after the next one to be written. Retry within the
	// log's Extent.
	ErrBeyondEnd = errors.New("offset is beyond the log's end")
	// ErrReader stops a Reader whose copy has been closed, or that cannot reach the log's leader. Open a new one.
	ErrReader = errors.New("reading ended")
)
