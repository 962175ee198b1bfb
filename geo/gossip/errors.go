package gossip

import "errors"

// Errors of Open.
var (
	// ErrConfig indicates an invalid Config. The wrapping error names the field.
	ErrConfig = errors.New("gossip configuration")
	// ErrListen means that the listen address is unavailable. Gossip needs TCP and UDP on the same port.
	ErrListen = errors.New("gossip cannot listen")
)

// ErrLeave means that other nodes may not have received the leave message in time. They will detect the departure by
// timeout, so no action is needed.
var ErrLeave = errors.New("gossip leave was not acknowledged")

// errMeta means that a member's name or metadata cannot be parsed.
var errMeta = errors.New("unreadable member")
