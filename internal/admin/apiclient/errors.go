package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"

	"geomq/geo/certs"
	"geomq/internal/admin/api"
)

// Error is an error response from a node. Depending on Code, it matches ErrNotFound, ErrNotReady, ErrBadRequest,
// ErrRefused, ErrElsewhere, ErrForbidden or ErrForeign.
type Error struct {
	URL string
	// Status is the HTTP status, or 0 if the error ended a streaming response.
	Status int
	Code   string
	// Message is the node's human-readable message.
	Message string
}

// Error returns the message prefixed with the node's URL.
func (e *Error) Error() string { return fmt.Sprintf("%s: %s", e.URL, e.Message) }

// Is reports whether target is the sentinel for e.Code.
func (e *Error) Is(target error) bool {
	switch e.Code {
	case api.CodeNotFound:
		return target == api.ErrNotFound
	case api.CodeNotReady:
		return target == api.ErrNotReady
	case api.CodeBadRequest, api.CodeMethod, api.CodeHost:
		return target == api.ErrBadRequest
	case api.CodeRefused:
		return target == api.ErrRefused
	case api.CodeElsewhere:
		return target == api.ErrElsewhere
	case api.CodeForbidden:
		return target == api.ErrForbidden
	case api.CodeVersion:
		return target == api.ErrForeign
	}
	return false
}

// UnreachableError means that there was no response, or an incomplete one. It matches ErrNoAnswer and the cause.
type UnreachableError struct {
	URL string
	Err error
}

// Error describes the failure and what to try.
func (e *UnreachableError) Error() string {
	switch {
	case errors.Is(e.Err, syscall.ECONNREFUSED) && strings.HasPrefix(e.URL, "https://"): // geomq dev has no TLS
		return fmt.Sprintf("connection refused at %s", e.URL)
	case errors.Is(e.Err, syscall.ECONNREFUSED):
		return fmt.Sprintf("connection refused at %s: is a node running? start one with `geomq dev`, or specify another with --admin", e.URL)
	case isTimeout(e.Err):
		return fmt.Sprintf("%s did not respond in time: is the node overloaded, or the network down?", e.URL)
	case isAlert(e.Err):
		return fmt.Sprintf("%s rejected the client certificate, or requires one: %v", e.URL, e.Err)
	case certs.Refused(e.Err):
		return fmt.Sprintf("the certificate of %s is not trusted: %v", e.URL, e.Err)
	}
	return fmt.Sprintf("no response from %s: %v", e.URL, e.Err)
}

// isTimeout reports whether err is an expired deadline or a network timeout.
func isTimeout(err error) bool {
	if errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// Unwrap returns ErrNoAnswer and the cause.
func (e *UnreachableError) Unwrap() []error { return []error{api.ErrNoAnswer, e.Err} }

// ForeignError means that the server is not a compatible geomq node. It matches ErrForeign.
type ForeignError struct{ URL, Reason string }

// Error describes what to check.
func (e *ForeignError) Error() string {
	return fmt.Sprintf("the server at %s is not a compatible geomq node: %s", e.URL, e.Reason)
}

// Unwrap returns ErrForeign.
func (e *ForeignError) Unwrap() error { return api.ErrForeign }
