package checkpoint

import "errors"

var errChecksum = errors.New("its checksum does not match")

// ErrOwner indicates that a node was started in another region's data directory, so either the configuration or the
// mounted disk is wrong.
var ErrOwner = errors.New("the data directory belongs to another region")
