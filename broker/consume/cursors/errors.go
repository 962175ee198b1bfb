package cursors

import (
	"errors"
	"fmt"

	"geomq/broker/server/jsapi"
)

var (
	// ErrNoLeader means that no broker serves the cursors of a part now. A change may or may not have been applied.
	ErrNoLeader = fmt.Errorf("no broker serves the log's consumers: %w", jsapi.ErrNotYet)
	// ErrNoConsumer means that a consumer does not exist, or is not of the kind that an operation needs.
	ErrNoConsumer = errors.New("no such consumer")
	// ErrGroup means that a client's consumer cannot be created, because a group has its name.
	ErrGroup = errors.New("a consumer group has that name")
	// ErrClient means that a group's consumer cannot be created, because a client's consumer has its name.
	ErrClient = errors.New("a client's consumer has that name")
)
