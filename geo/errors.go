package geo

import "errors"

// Errors wrapped by the Parse and Validate functions. They indicate invalid input and are not retryable.
var (
	// ErrRegion indicates an invalid region name.
	ErrRegion = errors.New("not a region name")
	// ErrLogName indicates an invalid log name.
	ErrLogName = errors.New("not a log name")
	// ErrCommitLog indicates a stream name that does not belong to a CommitLog.
	ErrCommitLog = errors.New("not a CommitLog")
	// ErrBucket indicates an invalid KV bucket name.
	ErrBucket = errors.New("not a bucket name")
	// ErrTopic indicates a NATS subject that a log cannot capture.
	ErrTopic = errors.New("not a topic")
	// ErrEpochs indicates an inconsistent epoch table.
	ErrEpochs = errors.New("not an epoch table")
	// ErrSpread indicates an invalid queue layout.
	ErrSpread = errors.New("not a queue layout")
	// ErrDeletion indicates an inconsistent Deletion.
	ErrDeletion = errors.New("not a deletion")
)
