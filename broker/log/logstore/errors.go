package logstore

import (
	"errors"
	"fmt"

	"geomq/geo"
)

// Errors of entries.
var (
	// ErrBeyondEnd is returned for an offset after the next one to be written. Retry within the log's extent.
	ErrBeyondEnd = errors.New("offset is beyond the log's end")
	// ErrNoEntry is returned if there is no entry at the requested offset.
	ErrNoEntry = errors.New("no entry at this offset")
)

// ErrSequence is returned by Append, as a *SequenceError, if the offsets are not consecutive. Nothing was written, and the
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

// Errors of seals.
var (
	// ErrSealed is returned by PutSeal if the block has a different seal. Two writers have then seen different entries,
	// which must raise an alarm.
	ErrSealed = errors.New("block already has a different seal")
	// ErrSeal means that a stored seal cannot be decoded.
	ErrSeal = errors.New("corrupt seal")
)

// Errors of journals.
var (
	// ErrJournalName is returned by OpenJournal for an invalid name.
	ErrJournalName = errors.New("invalid journal name")
	// ErrKeyExists is returned if a key already has a different record, which RecordOf returns.
	ErrKeyExists = errors.New("the key already has a different record")
	// ErrKey is returned for a key of more than MaxKey bytes.
	ErrKey = errors.New("invalid journal key")
	// ErrTooLarge is returned for a record of more than Journal.MaxData bytes.
	ErrTooLarge = errors.New("record is too large")
	// ErrJournal means that a journal contains a malformed record.
	ErrJournal = errors.New("corrupt journal")
)
