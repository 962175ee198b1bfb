package broker

import "errors"

// ErrNoLog is returned for a CommitLog that this cluster does not hold.
var ErrNoLog = errors.New("no such log in this cluster")

// ErrDoubt is returned by Unfence if the log may have lost its newest entries. Recover it as after a power failure,
// then call Trust.
var ErrDoubt = errors.New("acknowledged entries may be lost")

// ErrHoles is returned by Unfence if the newest epoch starts beyond the log's end, so that producers would write before
// it.
var ErrHoles = errors.New("the offsets before the newest epoch have not been skipped yet")
