package shard

import "errors"

var (
	// ErrUnknown means that leadership has ended before a batch was applied. The batch may still be committed.
	ErrUnknown = errors.New("the shard's leader has changed, so the outcome is unknown")
	// ErrNotLeader means that a request had no effect, because this broker does not lead the shard, or is handing it over.
	ErrNotLeader = errors.New("this broker does not lead the shard")
	// ErrExists is returned for the creation of a part that the shard already has.
	ErrExists = errors.New("the part exists")

	errBatch    = errors.New("malformed batch")
	errDamage   = errors.New("the source's damage may hide a deletion or a restored entry")
	errManifest = errors.New("no valid copy of the manifest")
)
