// Package gateway is a TCP proxy that provides failover for unmodified NATS clients. It routes each connection to a
// healthy backend, and closes it when that backend fails, so that the client reconnects to another one.
//
// A client needs minutes to detect an unresponsive server: nats.go pings every two minutes and tolerates two missed
// replies. The gateway detects it after Options.DeadAfter, 2 s by default, and closes the connection. The client then
// reconnects as it would after a server restart.
//
// # Guarantees
//
//   - A client receives nothing until a backend has sent its INFO. A backend that accepts connections but does not
//     respond is skipped within Config.DialTimeout.
//   - Connections to a backend that is unresponsive for Options.DeadAfter are closed as soon as another backend is
//     available. A backend that misses probes but still sends data to clients counts as busy, not dead.
//   - Connections to a backend that is fenced or whose lease has expired are closed at once, even if no other backend
//     is available. Leases come from the Directory or the backend's /readyz.
//   - Clients of draining, less preferred or unready backends are moved at Options.Rate per second, and only while
//     another backend is available. A moved client keeps its connection and its subscriptions, and receives the replies
//     to its requests (move.go). One that cannot be moved is disconnected after those replies and its acknowledgements, so
//     that no message is stored or processed twice. A change in round-trip times never moves clients.
//   - One lost probe moves no clients. A flapping backend must stay healthy for increasing periods before it is used
//     again. Time during which the gateway itself was paused does not count against backends.
//   - Clients cannot discover addresses that bypass the gateway; see below.
//   - Publishers are throttled when a region requests it (see Throttle), so that they do not outrun replication. Consumers
//     keep working.
//   - A geomq broker never authenticates a client by the gateway's certificate: a gateway that terminates TLS names the
//     client's certificate in CONNECT (see users.Forwarded).
//   - Input from unauthenticated clients is bounded in size and time.
//
// Data in flight when a connection is closed may or may not have been processed; clients resend unacknowledged messages
// as usual. The backend sees the gateway's address instead of the client's.
//
// # Hiding connect_urls
//
// The gateway removes connect_urls from the first INFO line. A server sends INFO again after the client's first PING
// and on cluster changes, but only if CONNECT has protocol 1. The gateway rewrites that to 0, and can then forward
// bytes without changing them. As a result, clients do not see lame duck notifications; the gateway's probe receives
// them and moves the clients. With TLS passthrough, CONNECT cannot be rewritten, so clustered servers must set
// no_advertise (the option broker.no_advertise of a node). If the gateway terminates TLS, it repeats its own INFO after
// the first PONG, because clients wait for one inside TLS.
//
// # Moving clients
//
// A move hides the reconnect on which an application may rely. A client is therefore moved only if all of its state is
// known to continue at the new backend. Otherwise it is closed, and reconnects. move.go lists the steps of both. This is the
// state that a connection can have:
//
//	State                                    Treatment
//	a login by password, token, certificate  repeated
//	a login by nkey                          closed: the signature is valid for one connection
//	verbose mode                             closed: the gateway's own commands would cause a +OK
//	subscriptions, queues, message limits    repeated
//	a PING, publishes without a reply        completed by the old backend before it closes its side
//	requests, publishes with a reply         awaited for 2 s, otherwise closed
//	batch gets, filtered fetches             the same, until their last reply
//	atomic and fast-ingest batches           their commit is awaited for 5 s, otherwise closed
//	requests that the client has to answer   routed within a cluster; otherwise stopped, and awaited for 5 s
//	pull requests to a group                 ended with a status for each inbox, so that the client pulls again
//	a push subscription to a group           repeated; heartbeats and flow control start anew
//	a group's deliveries, policy explicit    any backend accepts an ack, nak, term or progress report, also for packs
//	a group's deliveries, policy all         the gateway acknowledges them when the client acknowledges a later one
//	a group's deliveries, policy none        forwarded before the old connection ends
//	any other consumer, or its deliveries    closed: ordered consumers, watchers, consumers of parts and local streams
//	a local stream or bucket                 moved within a cluster, otherwise closed
//	other JetStream requests or operations   closed unless listed as stateless: snapshots, +NXT, a second CONNECT
//	more than 4 MiB of such state            closed
//	TLS passthrough                          closed at a moment without traffic, because no state is visible
//
// The gateway learns of streams and consumers from the responses to the client's own requests. After a reconnect, a client
// may use a consumer without looking it up. The answer to a cancellation then tells whether a pull consumer is a group. A
// push consumer remains unknown, so its first delivery or heartbeat prevents a move. A push consumer counts until the client
// unsubscribes. A pull consumer counts until the client deletes it, or has not used it for its inactive threshold.
//
// Clients lose the acknowledgements that they write during a disconnect, and only groups accept them in another region.
// Before it closes a connection, the gateway therefore ends the subscriptions of its consumers, drops its pull requests, and
// waits up to 5 s for the outstanding acknowledgements. The client can still publish meanwhile.
//
// As in a reconnect, core NATS messages that are published between the end of the old connection and the new subscriptions
// do not reach the client. That includes further replies to a request that has several responders.
//
// After a disconnect, nats.go does not resend what it has just written, and waits 2 to 3 s if it has only one address.
// With nats.js, an application learns of a lost publish only when it times out. A timeout of 1 s in js.publish
// therefore fails over sooner, but causes more retries under overload.
//
// A publish is not held while its log changes its leader, because later publishes could overtake it. These alternatives
// were also rejected:
//
//   - The gateway cannot resend lost publishes after a reconnect. The client may reconnect to another gateway, and
//     nats.go fails its asynchronous publishes at any disconnect.
//   - If pull requests were ended with "409 Leadership Change", nats.js would wait for missed heartbeats.
//
// With each request for /readyz, a gateway reports how many clients it could move away from that node and from its
// region. A node that stops or is drained waits until the first number is zero, and a region that is being drained closes its
// logs when the second is. Both wait for at most 30 s.
//
// # Choosing a backend
//
// Each node reports which logs its region accepts and delivers (answers.go), and the gateway records which of them each
// connection uses (usage.go). A client leaves a backend that responds only for one that serves every log that works for it
// now (relocation.go). If its logs are unknown, as at the start of a connection, all logs of the gateway's region count.
// A client that cannot be moved is disconnected only if its next connection would also meet that condition. A log that is
// added to a running node has a minute to open before it counts as refused.
//
// A node fails /readyz until its own logs are open, which can take hours with an empty disk. The gateway then prefers
// any backend that accepts publishes, even a remote one that is on probation or catching up. Clients stay if
// gateway.elsewhere is false, or if a listed backend has no admin address.
//
// Other regions are tried in the failover order. The option prefer overrides that only among regions that hold the same
// logs. A gateway with a fixed list of backends does not know that order, and uses prefer and then the
// round-trip time.
//
// Witnesses, and regions that have not been added yet, are not backends. A standalone gateway learns the failover order
// when it polls a node, and reports its own address in that request, so that status and drills know it.
//
// A paused master may resume and acknowledge the messages in its socket buffers, so its clients must be disconnected
// when its lease ends. The master reports the remaining time in /readyz, which the gateway requests two or three times
// a second. The gateway counts from the start of its request, so it never overestimates the lease. A master that
// answers probes keeps its clients even if /readyz is late, because it is running and blocks producers itself.
//
// # Throttling
//
// The gateway reads a delay from /readyz and applies it to the publishes to that topic, also within the requests of package
// batch. TCP then slows the producer. This is not a hard bound, because clients that connect directly are not slowed.
// A client that publishes and consumes on one connection is slowed in both. A gateway knows two nodes of each other
// region, and does not slow clients there if neither leads the log.
//
// With TLS passthrough the gateway sees no subjects, so the region's longest delay applies to all of a client's data, unless
// it receives at least twice as much as it sends. That exempts consumers, except those of very small messages, but not the
// producers of other logs. A broker could delay only that log's acknowledgements instead, which would not slow a producer that
// does not wait for them.
//
// # Structure
//
// Machine is a pure state machine that turns events (event.go) into actions (action.go). Gateway drives it with one
// prober per backend (probe.go), a Directory, ticks, and client connections (session.go). A tracker follows the protocol of
// each connection. Clients is the node's side of the reports by which it waits for gateways before it stops.
//
// # Concurrency and failure
//
// Gateway is safe for concurrent use. Run blocks until its context is cancelled or the listener fails, and waits for
// all of its goroutines. No client or backend can make Run return.
//
// # Testing
//
// Test the Machine with events and a fake clock, as machine_test.go does. To test a Gateway, pass New a Static
// directory of real servers and connect NATS clients to Addr.
//
// This command measures the cost of the additional hop:
//
//	go test -tags slow -run - -bench GatewayOverhead ./geo/gateway
package gateway
