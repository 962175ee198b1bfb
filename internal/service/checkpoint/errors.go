package checkpoint

import "errors"

// errCorrupt indicates that a file is not what was written. It is never returned to callers: the file is treated as
// missing.
var errCorrupt = errors.New("damaged")

func isCorrupt(err error) bool { return errors.Is(err, errCorrupt) }

// ErrOwner indicates that a node was started in another region's data directory, so either the configuration or the
// mounted disk is wrong.
var ErrOwner = errors.New("the data directory belongs to another region")
