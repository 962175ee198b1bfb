package journals

import (
	"errors"
	"fmt"
)

var (
	// ErrName is returned by Open for an invalid journal name.
	ErrName = errors.New("invalid journal name")
	// ErrTaken is returned if a key already has a different record, which RecordOf returns.
	ErrTaken = errors.New("the key already has a different record")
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

// takenError is ErrTaken with the existing record.
type takenError struct{ existing Record }

func (e *takenError) Error() string {
	return fmt.Sprintf("the key already has a different record, number %d", e.existing.Seq)
}

// Is matches ErrTaken.
func (e *takenError) Is(target error) bool { return target == ErrTaken }
