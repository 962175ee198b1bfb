package jsapi

import "time"

// Constants shared by all of geomq's streams.
const (
	// MetaRole is the metadata key for a stream's role, and MetaVersion for its format version.
	MetaRole    = "geomq.role"
	MetaVersion = "geomq.version"
	FormVersion = "1"
	// MetaBucket is the metadata key for the multi-region KV bucket that a stream serves.
	MetaBucket = "geomq.bucket"

	// CodeRefused is the error code for requests that geomq rejects. nats-server uses none above 10300.
	CodeRefused = 10900

	// Unlimited is JetStream's value for "no limit".
	Unlimited = -1
	// MinDuplicateWindow is the minimum that JetStream accepts.
	MinDuplicateWindow = 100 * time.Millisecond

	// StartTimeout limits operations that may wait for a cluster to start.
	StartTimeout = 60 * time.Second
	// ConsumerExpires is the inactivity threshold of the consumer that reads a journal.
	ConsumerExpires = 10 * time.Minute
)

const (
	// CursorsStream holds the state of the cursors of all consumer groups in a region.
	CursorsStream = "GEOMQ-CURSORS"
	// SharedSeals holds the seals of all replicated logs in a cluster.
	SharedSeals = "GEOMQ-SEALS"
	// SealsPrefix starts the name of every stream that holds the seals of one log.
	SealsPrefix = SharedSeals + "-"
)

// StateReplicas returns the number of copies of a stream that all logs share. A region's control log has as many.
func StateReplicas(brokers int) int {
	if brokers >= 5 {
		return 5
	}
	return min(max(brokers, 1), 3)
}
