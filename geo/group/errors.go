package group

import "errors"

var (
	// ErrDefinition indicates an invalid group definition.
	ErrDefinition = errors.New("invalid consumer group")
	// ErrPosition indicates a malformed Position. Readers skip it.
	ErrPosition = errors.New("not a position")
)

// ErrChanged means that a group's definition has changed since the caller read it.
var ErrChanged = errors.New("the group has changed meanwhile")
