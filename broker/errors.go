package broker

import "errors"

// ErrNoLog is returned for a CommitLog that this cluster does not hold.
var ErrNoLog = errors.New("no such log in this cluster")
