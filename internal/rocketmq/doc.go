// Package rocketmq serves applications that use RocketMQ's Remoting protocol. A [Server] is name server and broker on
// one port. It stores nothing, and uses its node's broker as a NATS client with the rights of each access key's user.
// docs/design/rocketmq.md explains the mapping.
//
// These files do not depend on how requests are transported:
//
//	topic.go     topics, groups and queues as subjects and streams
//	message.go   properties as headers, and filters
//	session.go   a user's connection to the broker
//	member.go    membership of a consumer group, and the leases of its messages
//	group.go     creating a group, and loading its settings
//	routes.go    which listener serves which region's queues
//
// The others handle the requests of a connection (conn.go): those of producers (producer.go, transactions.go), of
// consumers (consumer.go, pull.go, lane.go, retry.go, reader.go), and of name server clients and mqadmin (admin.go).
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
