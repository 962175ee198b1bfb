package jsapi

import (
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/geo"
)

var (
	// ErrSilent stops an Appender if the outcome of a write is unknown. Resynchronise from
	// Extent and open a new one.
	ErrSilent = errors.New("the write was not acknowledged, and may have been stored")
	// ErrClosed is returned by a Broker, Reader or Appender after Close.
	ErrClosed = errors.New("closed")
	// ErrConflict is returned, as a *ConflictError, if a stream of the log's name exists with a different
	// configuration.
	ErrConflict = errors.New("stream conflicts with the log")
	// ErrFenced stops an Appender if the log does not end at the expected offset (*FencedError) or another Appender
	// was opened. There is another writer, or an earlier Appender's entries arrived late. Resynchronise from Extent.
	ErrFenced = errors.New("stream does not end at the expected offset")
	// ErrRefused stops an Appender whose entry the storage engine rejected. The wrapping error has the reason, which may be
	// temporary.
	ErrRefused = errors.New("the storage engine refused the write")
)

// ConflictError is ErrConflict with a description of each difference.
type ConflictError struct {
	Stream      string
	Differences []string
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf("stream %s does not match the requested log: %s", e.Stream, strings.Join(e.Differences, "; "))
}

// Is matches ErrConflict.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// FencedError is ErrFenced with the log's actual last offset.
type FencedError struct {
	Stream string
	// Offset is the rejected entry's offset, and Last the log's end.
	Offset, Last geo.Offset
}

func (e *FencedError) Error() string {
	return fmt.Sprintf("stream %s ends at %d: offset %d was refused", e.Stream, e.Last, e.Offset)
}

// Is matches ErrFenced.
func (e *FencedError) Is(target error) bool { return target == ErrFenced }

func Overlap(stream string, subjects any) error {
	return &ConflictError{Stream: stream, Differences: []string{
		fmt.Sprintf("another stream already captures some of its topics %q", subjects)}}
}

// unsent reports whether err is a connection failure. The connection reconnects, so the request can be repeated.
func unsent(err error) bool {
	var broken *net.OpError
	return errors.As(err, &broken) || errors.Is(err, nats.ErrDisconnected) || errors.Is(err, nats.ErrReconnectBufExceeded)
}
