// Package private contains all of geomq's use of nats-server's internals: fields found by reflection, and functions linked by name.
// None of them stores or replicates a log. They deliver messages, bound the server's memory, and protect clients' own streams.
//
// # Internals used
//
// A broker refuses to start unless CheckVersion accepts the server's version. The types of fields are checked too. A
// mismatch returns ErrUnsupported and fails a test. Each use is listed with the reason why the public API does not suffice:
//
//   - sender.go delivers messages through a stream's outbound queue. A client connection may not use a reply subject below $JS,
//     cannot send to an inbox under another subject, and is limited to max_payload. A leaf connection would add a socket to each delivery.
//   - ackroute.go routes the acknowledgements of a standalone broker under one subject. Each has a subject of its own, which otherwise
//     misses the server's cache of matches. That makes Consume 1.5 times as fast.
//   - subscribe.go receives messages on the publisher's goroutine. A connection would copy and parse each. It can also subscribe at one
//     server of a cluster only. That otherwise takes a subject mapping, with which the server compares every message of the account.
//   - listeners.go finds the subscriptions to a subject. SubscriptionInterest also counts wildcards, and names no connection.
//   - subscribers.go tells the subscriptions of connections from those of streams. Subsz lists all of them for each question.
//   - connections.go and socket.go read a connection's backlog, and reach its socket. The public API can only disconnect a client.
//     It cannot slow a producer down, or set the congestion control of an accepted link.
//   - queues.go, with hold.go, measures JetStream's queues, and paces the consumers of clients' own streams. They would otherwise have
//     to be disconnected to keep the memory budget.
//   - lastid.go checks Nats-Expected-Last-Msg-Id before a message is proposed. Otherwise one wrong header stops all copies of a client's
//     replicated stream for good.
//   - consumer.go applies the server's defaults and checks to the settings of a cursor, so that both accept the same ones.
//   - imports.go removes an import from a running account, when a team loses a right. The server has only a method to add one.
//   - refusal.go tells a rejected broker the reason. It would otherwise see only an authorization violation.
//   - compact.go rewrites the blocks of a bucket's mirror, so that purged values leave the disk. The server can erase only a message
//     that still exists, and replacing the stream would interrupt its watchers.
//   - stream.go, with message.go, finds a stream for the uses above. It also exposes the store of a client's stream to backups, which
//     need its gaps and its positions in its sources at one moment, and no consumer.
//
// hooks.go has what queues.go and lastid.go share. The linked functions are in functions.go, and testdata/imitated.txt lists the
// server's other declarations on which geomq relies. TestServerSourceIsReviewed reports those that a new version changes.
// CONTRIBUTING.md has the steps of an upgrade.
//
// # Concurrency and failure
//
// Everything but Queues is safe for concurrent use. A handle is valid until its server stops or its stream is removed. It then fails,
// and must be looked up again.
package private
