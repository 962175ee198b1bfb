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
// (cursor.go, order.go). Package sequence explains these numbers.
//
// # Relaying
//
// Each message passes the broker twice, and an idle consumer renews one probe per part every 16 s (source.go). A probe
// moves the first message that awaits redelivery behind the others. Consuming the merged view instead would double the
// disk usage, and its positions are valid in one region only. If a pull request were forwarded to every part, the
// client would receive several times its batch.
//
// In a cluster, the broker that leads the control log changes groups and serves their push subscribers. If applications
// create the same push consumer in two regions at once, both deliver subjects are served until the nodes restart, and
// then only the later one. A pause is part of the group's definition, so it also stops members that fetch from the
// parts.
//
// JetStream filters only by subject. For a member with a header filter, the session acknowledges the messages that do
// not match, and pulls up to 64 at once while none does. The filter belongs to the member and not to the group, because
// applications change it during rolling deployments.
//
// # Packs
//
// A pack has up to 60 KiB of deliveries. It is sent when it is full, when a pull from a part ends, or after 1 ms. The
// broker that sent it accepts a list of acknowledgements. One acknowledgement for everything below an offset would not
// work, because other members' messages lie in between. If another broker leads the consumer, or its acknowledgements
// are observed for a handover, the broker publishes each one, so other brokers and regions need not know about batches.
//
// # Returning messages
//
// A message is pulled but reaches no application if a client unsubscribes, a filter reads ahead, or a member stops. A
// NAK would count that as a failure, so the broker that leads the consumer takes the delivery back. The session cannot
// keep the message, because members at other brokers would not receive it. Nor can it rewrite the count, because
// max_deliver and the backoff use that of the server. The delivery still counts in these cases:
//
//   - If the group has max_deliver 1, or the consumer's leader runs an earlier release, the message gets a NAK. The
//     group then raises its limit until the message is acknowledged.
//   - If the broker restarts or the consumer's leader changes before the message is acknowledged, the count is one too
//     high.
//   - If the request is lost, the message is redelivered after the ack wait.
//
// # Ephemeral groups
//
// Creating and deleting such a consumer each flush a control record, and every region keeps a consumer on every part.
// The creating region first claims all parts. If another region does not answer within 0.8 s and creates the same
// consumer meanwhile, it may process the first messages too. If the definition named the region instead, two regions
// that create the consumer at once would both deliver its backlog. These groups do not expire while a region is
// unreachable, because its clients may still be working.
//
// # Starts
//
// An ephemeral consumer gets no backing consumer on a part until its start there is exact. The consumers that continue
// an ordered consumer inherit the start from a bookmark (bookmark.go), which expires two minutes after its last
// renewal. The other brokers of a cluster could not read a file. With the control log, any reader could cause flushed
// and replicated writes.
//
// # Publishing
//
// A hook in each part's inbound queue removes an expected stream that is the log's name, or replaces the headers with
// ones that the server must refuse. It keeps no state, so a change of leader cannot leave any behind. Relaying
// publishes would pass every message through the broker twice. A condition that was checked against the replicas would
// hold only until two regions write within the replication lag.
//
// A broker installs the hook when its node opens or takes over the log. If a rebuilt copy becomes the leader before
// that, it refuses the log's name, and checks conditions against its own part.
//
// # Special names
//
// A lookup by subject returns the part instead of the virtual stream to a connection whose name begins with "geomq
// import", because released importers compare it with their acknowledgements. The durable consumer of nats stream view,
// stream_pager_…, is local to its broker. It fetches without waiting, and a new durable group needs about a second to
// receive the messages of other regions.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. A session is guarded by its own mutex, which is never held while waiting
// for a reply. Sessions end with the broker's server; unacknowledged messages are then redelivered after the ack wait.
package virtual
