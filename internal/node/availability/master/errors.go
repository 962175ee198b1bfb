package master

import "errors"

// ErrMessage reports an invalid request or reply, for example from a party with another version or configuration.
var ErrMessage = errors.New("invalid election message")
