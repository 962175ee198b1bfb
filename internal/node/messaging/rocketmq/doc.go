// Package rocketmq serves applications that use RocketMQ's Remoting protocol. A [Server] is name server and broker on
// one port. It uses its node's broker with the rights of each access key's user: as a NATS client, but sends, the
// deliveries of groups and their batched acknowledgements stay within the process.
// docs/rocketmq.md is the user's guide.
//
// These files do not depend on how requests are transported:
//
//	topic.go     topics, groups and queues as subjects and streams
//	delivery.go  the messages that the broker delivers, and their headers
//	message.go   properties as headers, and filters
//	session.go   a user's connection to the broker
//	member.go    membership of a consumer group, and the leases of its messages
//	handover.go  which client gets the messages of an ordered group's queue
//	failures.go  how often a message has been retried
//	group.go     creating a group, and loading its settings
//	start.go     where a group starts by default
//	routes.go    which listener serves which region's queues
//	replicas.go  the queues of regions that are down or were removed
//	outbox.go    the order of a connection's sends
//	store.go     storing sends in this region
//	forward.go   which region stores a send
//	shutdown.go  stopping without failing requests
//	commits.go   the offsets of pull consumers; a Server stores only these and the failures
//
// The others handle the requests of a connection (conn.go): those of producers (producer.go, transactions.go), of
// consumers (consumer.go, offsets.go, rebalance.go, pull.go, lane.go, progress.go, retry.go, reader.go, transfer.go), of name
// server clients (admin.go), and of operators' tools (admin_*.go).
//
// # Guarantees
//
// A send is acknowledged after the log has stored it. A message is acknowledged to its group only after the client has
// committed past it, after it has become a dead letter, or if the client's filter rejects it. All other messages are
// redelivered. The messages of an ordered group's queue go to one client at a time, in order.
//
// # Messages
//
// A message of the topic orders with the tag paid in queue 2 has the subject rmq.orders.paid.N, where N is the first
// number that hashes to queue 2. Topic and tag are escaped like keys, so "a.b" becomes "a%2Eb", and an empty tag is
// "%". Properties that cannot be headers are in the header Rmq-Properties, encoded as a URL query. Rmq-Origin has the
// flag, the compression, and the time and address of the send. geomq trace accepts a message's ID, but not its offset
// message ID.
//
// A group name that has more than 31 bytes or invalid characters is abbreviated with a checksum. limits.go has the
// limits of requests and connections, and package remoting those of frames.
//
// # Routes
//
// Clients ask any of their name servers, so all give the same route, except those of a removed region. If each named
// only its own region, the Go client would change regions at every refresh. Each region is a broker with the log's
// queues. A node announces its listener only while it is ready, so slaves and drained brokers are never in a route. A
// node that knows no listener yet closes connections, because clients try another name server only then.
//
// After a failover, the queues of us-east become those of a write-only broker us-east+ at the address of its failover
// region. Only a decision of the regions moves them, never a probe. A client that has a home region gets about 128
// writable queues there, and one in the next region, where a failed send is retried at once. Other regions give it no
// messages once its home has been up for 45 s.
//
// If one listener stands for several brokers, it distinguishes them by the request's field bname, or by an alias of its
// address (replicas.go). An offset without a broker's name is refused on a connection that may be to an alias.
//
// A stopping listener refuses pulls but not sends, because clients retry a lost send but not every refused one. GO_AWAY
// would not help: the Java client reconnects to the same address, and the Go client does not know the code.
//
// Before it closes, a listener waits up to 5 s for commits, and answers the requests in progress. Pulls from a
// restarted node resume after 3 s, or with the next heartbeat in Go and Java 4, because only Java 5 sends a heartbeat
// when it reconnects.
//
// # Outdated routes
//
// A send is stored in the region that a current route would name for its broker. A listener forwards it there, and the
// receiver publishes it with the user's rights and never forwards it again. Once a drain has closed the logs, sends
// wait up to 1.5 s for the handover, because ordered groups know only from then on which log comes first.
//
// When a route names another node of the region, a client pulls and commits there before it sends a heartbeat. The new
// listener asks the others for the lane that ends at the pull's offset, and takes over its messages and the client's
// subscriptions (transfer.go).
//
// # Lanes
//
// A push consumer commits one offset for each queue, but a group can redeliver a message below any offset. The listener
// therefore numbers the deliveries to each queue of each client from 10^15 up, and the client sees these numbers as
// offsets. This sequence is a lane. The log's offsets would also let one queue feed only one client, and the messages
// of other topics would exceed the clients' span of 2,000 offsets.
//
//   - A commit acknowledges the deliveries below its offset. An offset beyond the lane's end is ignored.
//   - A pull from below the end releases the deliveries from there on, because the response was lost.
//   - A message that the client sends back leaves the lane, and is redelivered later or becomes a dead letter. A log
//     for the %RETRY% topics would double the number of groups.
//   - If the client disconnects or is silent for 20 s, all of its messages are released. A release does not count as a
//     delivery.
//
// A message that is in no lane cannot be sent back, because it may have been acknowledged. The exception is a client
// that has reconnected and fails on a message of its earlier lane, since it can commit nothing until it has sent that
// back. Once its commits have been below its lane for 40 s, the group redelivers the message, and the request succeeds.
//
// A node that crashes cannot release its messages, so their deliveries count towards the group's max deliver.
// reconsumeTimes is therefore a separate count of how often clients have sent a message back, which each node writes to
// the control log once a second.
//
// A lane holds 32 messages plus those that its client commits in about 5 s, up to 256. Consumers that commit
// periodically may have 8,192. The listener fetches 256 messages at a time for all of its clients in a group, or as
// many as they take in 0.1 s, up to 1,024. Each client is told that it is the only member, and pulls from all queues.
// Listeners therefore exchange no members or locks, and there may be more clients than queues.
//
// A client that locks queues makes its group ordered, with 32 messages of each queue in flight. They go to one lane at
// a time, and only while the listener has all of the queue's unacknowledged messages. A client that has two queues more
// than another hands one over once it has committed. A NATS client that joins such a group does not keep that order.
//
// # Offsets and groups
//
// Pull and broadcast consumers read a stream by its real offsets. The commits of pull consumers are records of the
// control log, one for each group, topic and origin. A consumer may seek backwards, so the latest commit applies and
// not the highest. Nodes delete replaced records from their replicas after every 5,000.
//
// A queue ID never changes its stream, because clients store offsets by ID. After a change from 1 queue to 4, the
// producers' queue 0 is therefore read as queue 4. Closed queues stay readable. Running consumers, and pull consumers
// that have committed, read new queues from their first message. An orderly consumer receives their messages once it
// has refreshed its route.
//
// Pull consumers become members of a group of their name if one exists. Deleting the group gives them offsets again,
// and they then start like new consumers. A team needs their name in its groups, but not the right create_groups.
//
// Only a client whose heartbeat describes a push consumer creates a group. The start in a heartbeat is reliable only if
// it is the first offset. Otherwise the client's next request for an offset decides where the group starts. A push
// consumer with CONSUME_FROM_TIMESTAMP starts at its time even on a new topic.
//
// The idempotency key of a message is its RocketMQ ID plus a random suffix. Applications send one message object
// repeatedly, and with the ID alone all but the first would be dropped. A client's own resend looks the same, so it is
// delivered too. A recall finds the other sends by the headers that schedule.ParseRocketMQSend reads.
//
// # Operators' tools
//
// mqadmin asks every broker of a route and combines the responses. A listener therefore reports on its own region's
// queues, and the first available region also on those of regions that are down or removed. A search may then list a
// message more than once. A team sees the topics of the logs that it may read, and its own groups and clients.
// consumerProgress reports 0 for TPS and for messages in flight.
//
// The Java client shows every failed search as "no message". A search that is refused, times out, or finds nothing
// while a region is unavailable therefore returns a placeholder message, whose ID or tag is SEARCH_INCOMPLETE and the
// reason.
//
// resetOffsetByTime needs a group that has a position, and with "-f false" is refused if it could skip messages of push
// consumers. mqadmin sends a reset to every region, and each resets the whole group, so a running consumer may receive
// messages once for each region.
//
// A team needs create_groups to change a group. The broker checks the user's rights for pausing and deleting. The
// listener checks them itself for batched acknowledgements, resets, searches, the commits of pull consumers, the list of
// clients, transaction checks and replies.
//
// # Concurrency
//
// One goroutine reads a connection's requests. It handles those whose order matters, and starts a goroutine for each
// that may block. The sends of one read from the socket are stored as one batch for each queue.
//
// Responses are queued, so nothing waits for a slow client. The lock of a consumer is taken before that
// of a session or a member.
package rocketmq
