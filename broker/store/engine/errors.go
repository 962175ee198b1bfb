package engine

import (
	"errors"
	"fmt"
	"slices"
)

// Except with ErrUnknown, a request that fails has had no effect.
var (
	// ErrUnknown means that a request may have had an effect, or may still have one.
	ErrUnknown = errors.New("the outcome is unknown")
	// ErrUnavailable means that no leader has accepted a request before its context ended.
	ErrUnavailable = errors.New("temporarily unavailable")
	// ErrConflict means that a condition of a request does not hold.
	ErrConflict = errors.New("a condition does not hold")
	// ErrNoPart means that the region has no such part.
	ErrNoPart = errors.New("the log does not exist in this region")
	// ErrExists means that a part exists with another number of copies.
	ErrExists = errors.New("the log exists with another number of copies")
	// ErrFull means that the leader's disk has no room for further entries.
	ErrFull = errors.New("the disk is nearly full")
	// ErrDamaged means that damaged entries may conceal the result of a search.
	ErrDamaged = errors.New("the log is damaged")
	// ErrInvalid means that an argument is invalid.
	ErrInvalid = errors.New("invalid request")

	// errBrokerDown ends a read, because no election can help.
	errBrokerDown = fmt.Errorf("%w: the broker with the only copy is not connected", ErrUnavailable)
	errOutdated   = fmt.Errorf("%w: this broker's copy of the directory is outdated", ErrUnavailable)
)

// errorCodes numbers the errors in replies. Add new ones at the end.
var errorCodes = []error{ErrUnknown, ErrUnavailable, ErrConflict, ErrNoPart, ErrFull, ErrInvalid, ErrDamaged}

// remoteError is an error of another broker.
type remoteError struct {
	Code uint
	Text string
}

func newRemoteError(err error) *remoteError {
	if err == nil {
		return nil
	}
	code := slices.IndexFunc(errorCodes, func(target error) bool { return errors.Is(err, target) })
	return &remoteError{Code: uint(max(code, 0)), Text: err.Error()}
}

func (e *remoteError) Error() string { return e.Text }

func (e *remoteError) Unwrap() error {
	if e.Code >= uint(len(errorCodes)) {
		return ErrUnknown
	}
	return errorCodes[e.Code]
}

func errNoLeader(shard string) error {
	return fmt.Errorf("%w: shard %s has no leader; see geomq status", ErrUnavailable, shard)
}
