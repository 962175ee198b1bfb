// Package gate controls what the ordinary clients of one server can reach: which topics they may publish to, which
// queue of a log receives a message, which streams they may read, and whether group members must wait.
//
//	g := gate.New(cfg)
//	err := g.Install(s, func() { current = s }) // before s starts
//	err = g.Shut(topics)
//	err = g.Admit(topics)
//
// # Rules
//
// Everything is implemented with the server's subject mappings. A Gate outlives its servers, and installs its current
// state in each new one before the first client connects. It does not block messages that JetStream publishes on a
// client's behalf; a log's fence does.
//
// # Concurrency
//
// A Gate is safe for concurrent use and serializes changes. A Shut takes effect either before Config.Permit is called
// or after clients have been admitted.
//
// Package keyed routes messages to a log's queues by a header.
//
//	r := gate.openKeyRouter(cfg)
//	r.Await()
//	defer r.Close()
//
// The server's mappings can select a queue only by subject. If a log's key is a header, each broker maps its clients'
// publishes to its own Router, which republishes them unchanged to the key's queue. The queue's stream acknowledges to
// the producer. The Router replies only if the queue is closed, so a message lost with it was never acknowledged.
//
// Messages arrive on one connection and leave, in order, on another. The connections are separate because the server
// closes the inbound one if the Router is too slow. It is reopened after all its messages have been forwarded.
//
// Package members holds back the pull requests of consumer groups that are not assigned to this region.
//
//	waiting := gate.NewHeldPulls(cfg)
//	waiting.Redirect(app) // maps pull requests here
//	waiting.Serve(conn, f) // and handles them
//	waiting.Admit(gate.Consumer{Stream: "ORDERS@us-east", Name: "billing"})
//
// A pull request normally waits in the consumer. But a consumer that is being repositioned must have no waiting
// requests, because geomq needs its first deliveries. All pull requests are therefore mapped to the agent. It holds
// those for consumers that are not admitted, sends the same status messages as the server, and forwards the rest.
//
// This applies only to a standalone server. In a cluster, older versions map requests to the agents of all brokers,
// each of which forwards them, so a member would receive several batches. There, members wait at paused consumers.
//
// Members repeat requests that are lost with a connection or a broker.
package gate
