package drill

import "errors"

var (
	errNoReply     = errors.New("no reply")
	errUndelivered = errors.New("a message was stored, but not delivered")
)
