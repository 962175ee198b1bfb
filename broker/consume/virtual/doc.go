// Package virtual serves the JetStream API for virtual streams. A virtual stream, such as ORDERS, presents the
// CommitLogs of all origins and queues of a log (its parts) as one stream. It stores no messages.
//
//	s := virtual.New(cfg)
//	go s.Run(ctx)                                      // serves pull requests and push consumers
//	response, ok := s.Answer(caller, endpoint, body)   // serves an API request
//	s.Fetch(group, inbox, body)                        // serves a filtered fetch
//
// # Components
//
// [New] builds the Server from these types. Each receives only types that precede it in the list:
//
//   - streamNames knows the names of the streams, peers forwards requests to other brokers, sessionTable holds the open
//     sessions, and partReader queries the parts.
//   - resolver finds the consumer that has a name, and returner takes deliveries back.
//   - relay opens sessions, and passes pull requests and fetches to them.
//   - durables and ephemerals create, change and delete consumers.
//   - consumerAPI, streamAPI and directGets serve the JetStream API.
//
// # Stream infos
//
// The info of a virtual stream has no cluster section, and its num_subjects is an estimate. The metadata key
// _nats.geomq.virtual names the log, and geomq.unavailable names the parts that did not answer.
//
// In all regions, the info repeats these settings of the last create or update request, although they have no effect on
// the log: description, metadata, allow_direct, deny_delete, deny_purge, discard, compression and placement. The
// request of a team that may only read the log, or of a client at a slave, succeeds but is not repeated.
//
// An alias with topics reports the bytes of the whole log. If a client's stream has the name of an alias, that stream
// takes precedence, and the node logs a warning. A get may select a message by its sequence, or with last_by_subj,
// next_by_subj or start_time.
//
// # Consumers
//
// Every consumer of a virtual stream is backed by a cursor of the same name on each part:
//
//   - A durable consumer is a consumer group (durable.go). Any broker serves it.
//   - So is a consumer that has acknowledgements but no durable name, wherever a group can be served (shared.go).
//   - Any other ephemeral consumer belongs to the broker that created it (ephemeral.go). Other brokers forward requests.
//   - A consumer that a client created on this region's own part is served as it is, with only that part's messages,
//     until it is converted to a group. If an application creates a group of that name in another region, the group
//     does not receive this region's messages until then, and the status reports it as stuck.
//
// A session relays messages from the cursors to clients. It fetches only as many messages as clients have
// requested, because a delivery starts the ack wait. Clients acknowledge directly to the cursors.
// Sessions also serve the filtered fetches of groups (fetch.go). A message that was pulled but that no application has
// received is returned without counting the delivery (return.go). A client may ask for several deliveries in one message
// (pack.go), and then acknowledge them in batches (acks.go).
//
// Messages are published to the parts directly. Server.CheckPublish decides on those that have expectations of the stream.
//
// A consumer without acknowledgements numbers its messages with a cursor, which follows the region's order of the log
// (cursor.go, order.go). Package sequence explains these numbers.
//
// # Settings of consumers
//
// The code of nats-server sets the defaults of a consumer and validates it, so the error codes are the same. A
// value outside the limits of groups is refused. The metadata key
// _nats.geomq.group has the name of the consumer's group, and is absent for a local consumer.
//
//   - With the ack policy all, the cursors still have the policy explicit. The session records the order of
//     its deliveries, and acknowledges the earlier ones itself. It forgets them after ack_wait plus a minute without a
//     request.
//   - A reset without a sequence returns each part to its own ack floor. Clients of a leaf node cannot send a reset,
//     and use geomq group reset instead.
//   - last_per_subject delivers the last message of each part, the newest last.
//   - Priority groups are applied by the session, which for a group is that at the region's leader (priority.go).
//   - max_waiting, which is 512 by default, applies at each broker.
//   - An advisory under the log's name has the part and its offset in the payload, so that a handler can get the
//     message. A team receives the advisories of its own consumers.
//
// # Relaying
//
// A session reaches each cursor through a cursors.Feed, and an idle one renews its watch every 16 s (source.go). If the leader of
// a part fails, the session of a consumer without acknowledgements creates that cursor again.
// Consuming the merged view instead would double the disk usage, and its positions are valid in one region only. If a pull request were forwarded to every part, the
// client would receive several times its batch.
//
// In a cluster, the broker that leads the control log changes groups and serves their push subscribers. If applications
// create the same push consumer in two regions at once, both deliver subjects are served until the nodes restart, and
// then only the later one. A pause is part of the group's definition, so it also stops members that fetch from the
// parts.
//
// A cursor filters only by subject. For a member with a header filter, the session acknowledges the messages that do
// not match, and pulls up to 64 at once while none does. The filter belongs to the member and not to the group, because
// applications change it during rolling deployments.
//
// # Packs
//
// A pack has up to 60 KiB of deliveries. It is sent when it is full, or when a batch from a part ends.
// Ordered groups get no packs, because the messages of a client that leaves would reach another client after later
// messages. The broker that sent a pack accepts a list of acknowledgements. One acknowledgement for everything below an
// offset would not work, because other members' messages lie in between. If the
// acknowledgements are observed for a handover, the broker publishes each one, so other regions need not
// know about batches. packed.go in package group has the format. A client in the same process can receive packs and send
// acknowledgements without the server (local.go).
//
// # Departures
//
// A broker announces when the last of its connections that consume a group has closed (members.go). A client that pulls
// from the parts itself, as package client does, sends group.AnnounceMember to be counted.
//
// # Returning messages
//
// A message is pulled but reaches no application if a client unsubscribes, a filter reads ahead, or a member stops. A
// NAK would count that as a failure, so the cursor takes the delivery back. The session cannot
// keep the message, because members at other brokers would not receive it. Nor can it rewrite the count, because
// max_deliver and the backoff use that of the cursor.
//
// A member can return messages too, at group.ReturnSubject. If that request is lost, they are redelivered after the ack
// wait.
//
// # Ephemeral groups
//
// Creating and deleting such a consumer each flush a control record, and every region keeps a consumer on every part.
// The creating region first claims all parts. If another region does not answer within 0.8 s and creates the same
// consumer meanwhile, it may process the first messages too. If the definition named the region instead, two regions
// that create the consumer at once would both deliver its backlog. These groups do not expire while a region is
// unreachable, because its clients may still be working.
//
// The name of such a group is "ephemeral-" and a hash of the stream, the team and the consumer's name. These groups do
// not delay the removal of a region. The consumer is local instead in these cases:
//
//   - The broker is a slave, or its cluster has had no leader for 2 s.
//   - The region is drained, removed, or waiting for its failback.
//   - The node has started in the last few seconds, and another region is unreachable.
//   - A limit is reached, or the consumer has settings that a group cannot have.
//
// # Starts
//
// An ephemeral consumer gets no cursor on a part until its start there is exact. The consumers that continue
// an ordered consumer inherit the start from a bookmark (bookmark.go), which expires two minutes after its last
// renewal. The other brokers of a cluster could not read a file. With the control log, any reader could cause flushed
// and replicated writes.
//
// A bookmark survives a restart, and a move to another broker of the cluster. The other regions and slaves receive it only
// while a consumer with the policy "new" has delivered nothing, because a sequence then takes its place. A consumer that
// resumes at a sequence without its start may receive older messages that had not been replicated at that start.
//
// A start time also applies to messages that are replicated late. If an origin could not be asked for its end, its
// first message can take 2 s longer.
//
// # Publishing
//
// The leader of a part calls Server.CheckPublish for each message with expectations. An expected stream that is the log's name or an
// alias is accepted, and the acknowledgement then has that name. A condition that depends on other parts is refused. If it were checked
// against the replicas, it would hold only until two regions write within the replication lag.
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
// for a reply. Locks are acquired in this order: a consumer's name, its session, and then the session table.
// Sessions end with the broker's server; unacknowledged messages are then redelivered after the ack wait.
package virtual
