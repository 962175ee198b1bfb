package master

import "errors"

// ErrMessage reports an invalid request or reply, for example from a party with another version or configuration.
var ErrMessage = errors.New("invalid election message")

// errNoRoom means that the voters cannot store a record of double write.
var errNoRoom = errors.New("the voters have no room to record double write: upgrade all of them from version 0.5.0, or use fewer logs")
