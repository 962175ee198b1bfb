package group

import "errors"

var (
	// ErrDefinition says what is wrong with a group's definition, for the person who
	// wrote it.
	ErrDefinition = errors.New("not a consumer group")
	// ErrPosition goes to readers of what is no Position; they pass it over.
	ErrPosition = errors.New("not a position")
)

// ErrChanged means that a group's definition has changed since the caller read it.
var ErrChanged = errors.New("the group has changed meanwhile")
