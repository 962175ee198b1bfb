// Package rocketmq serves applications that use RocketMQ's Remoting protocol. A [Server] is name server and broker on
// one port. It uses its node's broker as a NATS client with the rights of each access key's user.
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
// A lane holds 32 messages plus those that its client commits in about 5 s, up to 256. The listener fetches 256
// messages at a time for all of its clients in a group, or as many as they take in 0.1 s, up to 1,024. Each client is
// told that it is the only member, and pulls from all queues. Listeners therefore exchange no members or locks, and
// there may be more clients than queues.
//
// A client that locks queues makes its group ordered, with 32 messages of each queue in flight. A NATS client that
// joins such a group does not keep that order.
//
// # Offsets and groups
//
// Pull and broadcast consumers read a stream by its real offsets. The commits of pull consumers are records of the
// control log, one for each group, topic and origin. A consumer may seek backwards, so the latest commit applies and
// not the highest. Nodes delete replaced records from their replicas after every 5,000.
//
// Only a client whose heartbeat describes a push consumer creates a group. The start in a heartbeat is reliable only if
// it is the first offset. Otherwise the client's next request for an offset decides where the group starts.
//
// The idempotency key of a message is its RocketMQ ID plus a random suffix. Applications send one message object
// repeatedly, and with the ID alone all but the first would be dropped.
//
// mqadmin sends a reset to every region, and each resets the whole group, so a running consumer may receive messages
// once for each region. The broker checks the user's rights for pausing and deleting. The listener checks them itself
// for resets, searches, the commits of pull consumers, the list of clients, transaction checks and replies.
//
// # Concurrency
//
// One goroutine reads a connection's requests. It handles those whose order matters, and starts a goroutine for each
// that may block. Responses are queued, so nothing waits for a slow client. The lock of a consumer is taken before that
// of a session or a member.
package rocketmq
