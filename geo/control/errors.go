package control

import "errors"

// ErrRecord means that a record is malformed. Readers count and skip such records.
var ErrRecord = errors.New("not a control record")
