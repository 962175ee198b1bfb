// Package virtual serves the JetStream API for virtual streams. A virtual stream, such as ORDERS, presents the
// CommitLogs of all origins and queues of a log (its parts) as one stream. It stores no messages.
//
//	s := virtual.New(cfg)
//	go s.Run(ctx)                                      // serves pull requests and push consumers
//	response, ok := s.Answer(caller, endpoint, body)   // serves an API request
//	s.Fetch(group, inbox, body)                        // serves a filtered fetch
//
// # Consumers
//
// Every consumer of a virtual stream is backed by a pull consumer of the same name on each part:
//
//   - A durable consumer is a consumer group (durable.go). Any broker serves it.
//   - So is a consumer that has acknowledgements but no durable name, wherever a group can be served (shared.go).
//   - Any other ephemeral consumer belongs to the broker that created it (ephemeral.go). Other brokers forward requests.
//   - A consumer that a client created on this region's own part is served as it is, until it is converted to a group.
//
// A session relays messages from the backing consumers to clients. It pulls only as many messages as clients have
// requested, because a delivery starts the ack wait. Clients acknowledge directly to the backing consumers.
// Sessions also serve the filtered fetches of groups (fetch.go). A message that was pulled but that no application has
// received is returned without counting the delivery (return.go). A client may ask for several deliveries in one message
// (pack.go), and then acknowledge them in batches (acks.go).
//
// Messages are published to the parts directly. Server.CheckPublish decides on those that have expectations of the stream.
//
// A consumer without acknowledgements numbers its messages with a cursor, which follows the region's order of the log
// (cursor.go, order.go). docs/design/virtual.md and sequence.md explain the mechanisms and the rejected alternatives.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. A session is guarded by its own mutex, which is never held while waiting
// for a reply. Sessions end with the broker's server; unacknowledged messages are then redelivered after the ack wait.
package virtual
