// Package broadcast delivers the new entries of logs with "broadcast: true" to core NATS subscribers.
//
//	s := broadcast.New(shared)
//	go s.Run(ctx)       // once per node
//	go s.Work(ctx, log) // for each CommitLog, while this node leads it
//
// The subscribers include queue groups, subscribers at leaf nodes, and teams that may read the log. Each region's own
// configuration decides for its subscribers. A broadcast message has no reply subject. It has the header
// "Nats-Expected-Stream: broadcast.ORDERS@us-east", which makes every stream reject it.
//
// # Guarantees
//
// An entry is published at most once per region, in the order of its CommitLog, and enters no stream (see
// broker.Broadcaster). No position is stored: Work begins at the end of the local copy, so entries that arrive while the
// leader changes are not published. The log has a line with the offset at which each node began and stopped.
//
// Entries older than MaxAge are skipped, and their number is logged. The age of another region's entry is corrected for
// clock skew, which is measured by asking the origin. Only while the origin cannot be asked are the clocks assumed to agree.
//
// With one queue, subscribers in the logs' account receive the region's own messages directly from the producer. Those
// are therefore published to teams only.
//
// A subscriber receives a message twice if its producer is at the same leaf node, and the log has several queues or the
// leaf node logs in as a team. A team's subscription to ">" also sees the team's own messages as GEOMQ.IN.<subject>.
//
// # Concurrency and failure
//
// Work has one goroutine and one reader per CommitLog, and blocks while the log is idle. After an error it reopens the reader
// behind the last entry, unless another broker has led the log in the meantime.
package broadcast
