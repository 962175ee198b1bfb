package vote

import "errors"

// ErrRecord means that a record is malformed. Readers count and skip such records.
var ErrRecord = errors.New("not a vote record")

// ErrVersion means that a record has a newer format, and the node must be upgraded. A voter treats such a record as not
// yet received.
var ErrVersion = errors.New("the vote record has a newer format")

// ErrConfig is returned by New for an invalid Config.
var ErrConfig = errors.New("invalid vote configuration")

// ErrVoters indicates an invalid change of the voters.
var ErrVoters = errors.New("invalid change of voters")
