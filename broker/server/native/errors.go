package native

import "errors"

// ErrStart is wrapped by the error of a Server that fails to start.
var ErrStart = errors.New("the server did not start")
