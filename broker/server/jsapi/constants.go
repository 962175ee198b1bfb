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
)

// Earlier releases stored geomq's own data in these streams, and backups keep their names.
const (
	// CursorsStream holds the state of a region's cursors in data directories of 0.5.0.
	CursorsStream = "GEOMQ-CURSORS"
	// SharedSeals holds the seals of a cluster's replicated logs in data directories of 0.5.0.
	SharedSeals = "GEOMQ-SEALS"
	// SealsPrefix starts the name of every stream that holds the seals of one log.
	SealsPrefix = SharedSeals + "-"
)
