// Package gate controls what the ordinary clients of one server can reach: which topics they may publish to, which
// queue of a log receives a message, which streams they may read, and whether group members must wait.
//
// A [Gate] is implemented with the server's subject mappings. It outlives its servers, and installs its state in each
// new one before the first client connects. It does not block messages that JetStream publishes on a client's behalf; a
// log's fence does.
//
// Both mechanisms are needed, because clients reconnect within milliseconds of a start, before a fence can be set.
// Revoking their permissions would require disconnecting them, and the client port cannot stay closed, because links
// and tools use it.
//
// # Routing by subject
//
// The server maps each subject to a queue by a hash of its key, so every client library works (spread.go). The subject
// changes before delivery, so core subscribers receive nothing unless the log has the option broadcast. Message IDs are
// tracked per queue, so a retry without a key may be stored twice.
//
// The mapped subjects contain a secret token that depends on the number of queues and on the key, so a broker with an
// outdated mapping reaches no queue instead of the wrong one. A leaf node, or a client that traces its own message, learns the
// token, and can then make JetStream publish into the wrong queue.
//
// # Routing by header
//
// Mappings can select a queue only by subject. If a log's key is a header, each broker maps its clients' publishes to a
// router, which republishes them unchanged to the key's queue. The queue acknowledges to the producer. The
// router replies only if the queue is closed, so a message lost with it was never acknowledged. The header's name is
// case-sensitive. Messages without it are distributed by their Nats-Msg-Id, if they have one, so that retries are
// deduplicated.
//
// Messages arrive on one connection and leave, in order, on another, because the server closes the inbound one if the
// router is too slow. It is reopened after all its messages have been forwarded.
//
// The router checks that the queue is open, because "no responders" would otherwise go to the router. If the queue
// closes between the check and the publish, the producer times out. One router for the whole region would add a hop and
// a single point of failure, for an order across brokers that geomq does not promise.
//
// # Batches
//
// The messages in a batch pass no mapping. [Gate.Routes] gives the same decisions to the code that splits it. For a log whose key is a
// header, each queue's share then passes the router too, so that it cannot overtake a single publish.
//
// # Admissions
//
// A group's consumer must not deliver before its node knows that the group is assigned to this region. After a restart, a standalone
// broker's cursors would be running, so they also consult [Admissions], which admit none at first.
//
// # Concurrency
//
// A Gate is safe for concurrent use and serializes changes. Block takes effect either before Config.Permit is called or
// after clients have been admitted.
package gate
