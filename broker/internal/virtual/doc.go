// Package virtual serves the JetStream API for virtual streams. A virtual stream, such as ORDERS, presents the
// CommitLogs of all origins and queues of a log (its parts) as one stream. It stores no messages.
//
//	s := virtual.New(cfg)
//	go s.Run(ctx)                                      // serves pull requests and push consumers
//	response, ok := s.Answer(caller, endpoint, body)   // serves an API request
//
// # Consumers
//
// Every consumer of a virtual stream is backed by a pull consumer of the same name on each part:
//
//   - A durable consumer is a consumer group (durable.go). Any broker serves it.
//   - An ephemeral consumer belongs to the broker that created it (ephemeral.go). Other brokers forward requests.
//   - A consumer that a client created on this region's own part is served as it is, until it is converted to a group.
//
// A session relays messages from the backing consumers to clients. It pulls only as many messages as clients have
// requested, because a delivery starts the ack wait. Clients acknowledge directly to the backing consumers.
//
// docs/design/virtual.md explains the sequence numbers and the rejected alternatives.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. A session is guarded by its own mutex, which is never held while waiting
// for a reply. Sessions end with the broker's server; unacknowledged messages are then redelivered after the ack wait.
package virtual
