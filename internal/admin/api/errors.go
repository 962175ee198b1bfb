package api

import (
	"errors"
	"fmt"
	"strings"

	"geomq/geo"
)

var (
	// ErrNotFound means that the stream, entry or path does not exist. Handlers wrap it. Callers should try another
	// holder or correct the name.
	ErrNotFound = errors.New("not found")
	// ErrNotReady means that the node is running but cannot serve the request yet. Callers should retry.
	ErrNotReady = errors.New("not ready")
	// ErrBadRequest means that the request is invalid. Retrying does not help.
	ErrBadRequest = errors.New("bad request")
	// ErrRefused means that a precondition of an operation is not met, such as the log being open, and that nothing was
	// changed. Handlers wrap it with the precondition.
	ErrRefused = errors.New("refused")
	// ErrElsewhere means that another node of the same region must run the operation. When a handler returns it, the
	// Server forwards the request.
	ErrElsewhere = errors.New("must run on another node")
	// ErrForbidden means that the node does not accept operations from this caller. Use another node or change the
	// configuration.
	ErrForbidden = errors.New("forbidden")
	// ErrNoAnswer means that there was no response, or a truncated one. Callers should try another node.
	ErrNoAnswer = errors.New("no response")
	// ErrForeign means that the server does not implement this version of the API. Check the address and the versions.
	ErrForeign = errors.New("not a geomq node of this version")
)

// NoRegion returns an ErrBadRequest for an unknown region. It lists the known regions, because the cause is usually a
// typo.
func NoRegion(region geo.Region, known []geo.Region) error {
	var names []string
	for _, k := range known {
		names = append(names, string(k))
	}
	return fmt.Errorf("%w: there is no region %s in this deployment; its regions are %s", ErrBadRequest, region, strings.Join(names, ", "))
}
