package carotation

import "errors"

// ErrTooEarly means that a step was refused, because the previous one is not known to be complete.
var ErrTooEarly = errors.New("nothing was changed")
