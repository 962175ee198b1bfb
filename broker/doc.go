// Package broker runs an embedded NATS server with JetStream, standalone or as a member of a region's cluster, and
// presents its logs as CommitLogs. Of other regions it knows only how their entries are stored.
//
// # Structure
//
// A Broker starts the server and opens logs. The packages below this directory do the work, and document their own
// guarantees. Broker.Gate, Broker.Teams and similar methods return them. A CommitLog embeds the per-log components, which compose.go wires up.
//
// # Guarantees
//
// Two mechanisms control publishing. The gate (Config.Shut, Broker.Block, Broker.Gate) blocks client publishes to topics, from
// the moment a server starts. The fence (CommitLog.Fence) removes the topics from the stream and returns its exact end.
// While an origin is fenced, an Appender can restore entries that it has lost and create holes (Appender.Skip).
// Restored entries are stored in a different format. Their offsets are durably recorded in the stream's metadata before
// the first one is written, and readers rely only on that record. Holes survive a killed process. A power failure may
// undo holes at the end of a log, as it may lose entries; call Skip again.
//
// Clients without credentials may publish, subscribe, read every stream and create consumers. They cannot modify
// geomq's streams or write to a replica. They may not publish to geomq's subjects, and cannot make JetStream do so
// through a reply or deliver subject, because those subjects contain a token. The token is derived from Config.Secret
// or generated for an Appender, and is never revealed to clients.
//
// # Accounts and users
//
// Account APP holds the streams. Its users are "client", for connections without credentials, and "geomq", the agent.
// Account LINK carries inter-region traffic as core NATS messages, so remote agents never access a stream and clients
// never see links. SYS is the system account. Passwords are derived from Config.Secret. Config.Users lists other
// users.
//
// # Flow control and memory
//
// A Reader requests at most its window, and an Appender blocks while its window is in flight. Neither buffers more than
// that, regardless of lag, and both reuse their buffers.
//
// # Concurrency
//
// Broker, CommitLog and Appender are safe for concurrent use. Calls of OnApplied are serialized and must not block. A
// Reader belongs to one goroutine, except for Close. A slow Reader or Appender does not block others.
//
// # Failure
//
// Readers and Appenders do not reconnect. One that loses its connection, leader or ordering fails, and the
// caller opens a new one from the last entry returned or from the replica's Extent. Packages storage and jsapi have
// the sentinel errors. If a server fails to start, the error contains its last logged error.
//
// # Testing
//
// Open a Broker on t.TempDir() with Listen "127.0.0.1:0". It starts in tens of milliseconds and has no other
// dependencies.
package broker
