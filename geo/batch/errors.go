package batch

import "errors"

// ErrFormat means that a request or a reply is malformed, or has an unknown version.
var ErrFormat = errors.New("invalid batch")
