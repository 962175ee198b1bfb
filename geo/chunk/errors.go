package chunk

import "errors"

// ErrCorrupt means that bytes are not a valid chunk, or were sealed for another location.
var ErrCorrupt = errors.New("corrupt chunk")
