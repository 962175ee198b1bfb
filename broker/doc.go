// Package broker runs one broker of a region: the storage of its logs, and an embedded NATS server for its clients. It is standalone or a
// member of the region's cluster. Of other regions it knows only how their entries are stored.
//
// # Structure
//
// A Broker converts the data of earlier releases, starts the storage and the server, and opens logs as CommitLogs. The packages below
// this directory do the work, and document their own guarantees. Broker.Store, Broker.Gate and similar methods return them.
//
// Package logstore stores logs, seals, journals and cursors. JetStream has only clients' own streams and the mirrors of buckets.
//
// # Guarantees
//
// Two mechanisms control publishing. The gate (Config.Shut, Broker.Block, Broker.Gate) blocks client publishes to topics, from
// the moment a server starts. The fence (CommitLog.Fence) removes the topics from a log's definition and returns its exact end.
// While an origin is fenced, an Appender can restore entries that it has lost and create holes (Appender.Skip).
//
// Clients without credentials may publish, subscribe, read every log and create consumers. They cannot modify logs, and no subject
// leads to a replica or a fenced origin. They may not publish to geomq's subjects. The subjects of a queue contain a token that is
// derived from Config.Secret, and is removed from infos; see package gate.
//
// # Accounts and users
//
// Account APP holds the logs. Its users are "client", for connections without credentials, and "geomq", the agent.
// Account LINK carries inter-region traffic as core NATS messages, so remote agents never access a log and clients
// never see links. SYS is the system account, which also carries the replication between the region's brokers. Passwords are derived
// from Config.Secret. Config.Users lists other users.
//
// # Concurrency
//
// Broker, CommitLog and Appender are safe for concurrent use, and work at any broker of a cluster. A Reader belongs to one goroutine,
// except for Close. It buffers at most its window, regardless of lag. A slow Reader or Appender does not block others.
//
// # Failure
//
// A Reader or Appender fails when its broker restarts or its log is removed, and an Appender also when the outcome of a write is
// unknown. The caller opens a new one from the last entry returned or from the log's Extent. Packages logstore, logreader and jsapi have
// the sentinel errors. If a server fails to start, the error contains its last logged error.
//
// # Testing
//
// Open a Broker on t.TempDir() with Listen "127.0.0.1:0". It starts in tens of milliseconds and has no other
// dependencies.
package broker
