package jsapi

import "time"

// What all streams of geomq have in common.
const (
	// MetaRole is the key in a stream's metadata that says what it is, MetaVersion which version of
	// geomq's forms it has.
	MetaRole    = "geomq.role"
	MetaVersion = "geomq.version"
	FormVersion = "1"
	// MetaBucket names the KV bucket of all regions that a stream shows to clients.
	MetaBucket = "geomq.bucket"

	// CodeRefused is that of requests which geomq refuses: nats-server has none above 10300.
	CodeRefused = 10900

	// Unlimited is how JetStream writes "no limit".
	Unlimited = -1
	// LeastDuplicateWindow is the shortest that JetStream takes.
	LeastDuplicateWindow = 100 * time.Millisecond

	// StartTimeout bounds what may have to wait for a cluster that has just started.
	StartTimeout = 60 * time.Second
	// ConsumerExpires is how long who asks for nothing, because its window is full, keeps
	// its consumer.
	ConsumerExpires = 10 * time.Minute
)
