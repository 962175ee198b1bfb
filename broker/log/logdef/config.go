package logdef

import (
	"errors"
	"time"

	"geomq/geo"
)

// ErrRole is returned if an origin's method is called on a replica, or vice versa. It indicates a bug in the caller.
var ErrRole = errors.New("not possible for a log in this role")

// Reserve is the part of max_payload that an origin leaves free for the headers that a replica adds.
const Reserve = 4 << 10

// LeastReserve is the maximum size of those headers. Entries that geomq derives from others may use the rest of Reserve
// for additional headers.
const LeastReserve = 2<<10 + 256

// Role distinguishes an origin from a replica.
type Role string

const (
	// Origin is the log that producers write.
	Origin Role = "origin"
	// Replica is a copy at the same offsets, written by an Appender only.
	Replica Role = "replica"
)

// LogConfig describes a CommitLog at its origin.
type LogConfig struct {
	ID     geo.CommitLog
	Topics []geo.Topic
	// Spread is the queue assignment of a log with several queues, of which ID is one, and zero otherwise. It applies
	// only to a new log; CommitLog.Respread changes it.
	Spread geo.Spread
	// Retention limits. Zero is unlimited.
	MaxAge     time.Duration
	MaxBytes   int64
	MaxEntries int64
	// Replicas is the number of copies inside the cluster; default 1.
	Replicas int
	// Home pins a single copy to a broker of the cluster. If it is empty, the storage engine chooses. It applies only to a new
	// log (see CommitLog.Move), and such a queue starts fenced.
	Home string
	// DedupeWindow is how long duplicate message IDs are detected. The default is 2 minutes, and it is capped at
	// MaxAge.
	DedupeWindow time.Duration
	// MaxMsgSize limits an entry's headers and body. The default is the server's max_payload minus Reserve, and the
	// maximum is max_payload minus LeastReserve.
	MaxMsgSize int32
	// History is the number of entries kept per subject in a bucket's log. 0 keeps all.
	History int
	// Keep, if not nil, prevents changes to an existing log that delete data or remove a topic.
	Keep *Keep
	// Guarded creates a new log fenced. It does not affect an existing one.
	Guarded bool
	// Fenced fences the log, even an existing one. First and Epochs apply only to a new
	// log, such as a slave's copy. Default: open, 1, and geo.FirstEpochs.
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
	// First is the first offset of a new replica. The default is 1.
	First geo.Offset
	// Epochs is the origin's epoch table, by default geo.FirstEpochs. It applies only to a new replica; see
	// CommitLog.SetEpochs.
	Epochs geo.Epochs
}

const (
	formRaw     = "raw"     // entries as producers sent them
	formEscaped = "escaped" // entries as encoded by entry.Entry.Stored

	defaultDedupeWindow = 2 * time.Minute
)
