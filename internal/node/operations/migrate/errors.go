package migrate

import (
	"errors"
	"slices"
)

// These errors stop a migration, and appear in the log's status.
var (
	errHoles    = errors.New("entries in the middle of the log are damaged, and no other region has them: migrate the stream into a log of another name")
	errLarge    = errors.New("a message is too large for this log: raise broker.max_payload in all regions, and restart their nodes")
	errAhead    = errors.New("the log is ahead of its source stream, which must have lost its newest messages: migrate it into a log of another name")
	errDiverged = errors.New("the log's last entry differs from the stream's message at that offset: migrate the stream into a log of another name")
	errFull     = errors.New("the disk is low on space: the migration resumes when space is available")
	// errChanged reports that an operation changed the state concurrently.
	errChanged = errors.New("an operation has changed the migration's state")
)

// permanent reports whether err persists until an operator acts.
func permanent(err error) bool {
	return slices.ContainsFunc([]error{errHoles, errLarge, errAhead, errDiverged, errRecreated}, func(fault error) bool { return errors.Is(err, fault) })
}
