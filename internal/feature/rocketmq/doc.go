// Package rocketmq serves applications that use RocketMQ's Remoting protocol. A [Server] is name server and broker on
// one port. It uses its node's broker as a NATS client with the rights of each access key's user.
// docs/design/rocketmq.md explains the mapping.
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
// # Concurrency
//
// One goroutine reads a connection's requests. It handles those whose order matters, and starts a goroutine for each
// that may block. Responses are queued, so nothing waits for a slow client. The lock of a consumer is taken before that
// of a session or a member.
package rocketmq
