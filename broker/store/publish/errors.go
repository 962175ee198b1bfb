package publish

import "errors"

// ErrStopped means that Server.Run has returned.
var ErrStopped = errors.New("the shard no longer receives publishes on this broker")
