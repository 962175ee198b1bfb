package streams

import (
	"errors"
	"time"

	"geomq/geo"
)

// ErrRole goes to callers of methods that only an origin or only a replica
// has: a mistake in the calling program.
var ErrRole = errors.New("not possible for a log in this role")

// Reserve is what an origin keeps free of the server's max_payload, for the
// lines a replica adds to an entry.
const Reserve = 4 << 10

// LeastReserve is what those lines may take at most. Entries that geomq itself makes of
// others, with more headers, may use the rest.
const LeastReserve = 2<<10 + 256

// Role says which side of a CommitLog a cluster holds.
type Role string

const (
	// Origin is where producers write.
	Origin Role = "origin"
	// Replica is a copy at the same offsets, written by an Appender only.
	Replica Role = "replica"
)

// LogConfig describes a CommitLog at its origin.
type LogConfig struct {
	ID     geo.CommitLog
	Topics []geo.Topic
	// Spread says how the log is spread over several queues, of which ID is one;
	// zero for a log with a sole queue. It counts only where the log doesn't exist yet;
	// CommitLog.Turn changes it.
	Spread geo.Spread
	// Retention; zero is without limit.
	MaxAge     time.Duration
	MaxBytes   int64
	MaxEntries int64
	// Replicas is the number of copies inside the cluster; default 1.
	Replicas int
	// Home is the broker of the cluster that is to keep a sole copy; empty leaves it
	// to the server. It counts only where the log doesn't exist yet, see
	// CommitLog.Move; a queue that is created so is fenced.
	Home string
	// DedupeWindow is how long a repeated message id is recognised; default 2
	// minutes, never more than MaxAge.
	DedupeWindow time.Duration
	// MaxMsgSize bounds an entry, headers and body together; default: the server's
	// max_payload minus Reserve, most: minus LeastReserve.
	MaxMsgSize int32
	// History is how many of the newest entries of each subject stay, with a bucket's log; 0: all.
	History int
	// Guarded has a stream that doesn't exist yet begin behind a fence; one that does
	// stays as it is.
	Guarded bool
	// Fenced fences the stream, even an existing one. First and Epochs apply only to a new
	// stream, such as a slave's copy of a log. Default: open, 1, and geo.FirstEpochs.
	Fenced bool
	First  geo.Offset
	Epochs geo.Epochs
}

// ReplicaConfig describes a replica of a CommitLog of another region.
type ReplicaConfig struct {
	ID geo.CommitLog
	// Replicas is the number of copies inside the cluster; default 1.
	Replicas int
	// History is as in LogConfig.
	History int
	// Home is as in LogConfig.
	Home string
	// First is the first offset the replica is going to hold, default 1. It
	// counts only where the replica doesn't exist yet.
	First geo.Offset
	// Epochs is the origin's epoch table; default geo.FirstEpochs. It counts only
	// where the replica doesn't exist yet, see CommitLog.SetEpochs.
	Epochs geo.Epochs
}

const (
	formRaw     = "raw"     // entries as producers sent them
	formEscaped = "escaped" // entries as entry.Entry.Stored makes them

	defaultDedupeWindow = 2 * time.Minute
)
