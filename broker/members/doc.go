// Package members holds back the pull requests of consumer groups that are not assigned to this region.
//
//	waiting := members.New(cfg)
//	waiting.Redirect(app) // maps pull requests here
//	waiting.Serve(conn, f) // and handles them
//	waiting.Admit(members.Consumer{Stream: "ORDERS@us-east", Name: "billing"})
//
// A pull request normally waits in the consumer. But a consumer that is being repositioned must have no waiting
// requests, because geomq needs its first deliveries. All pull requests are therefore mapped to the agent. It holds
// those for consumers that are not admitted, sends the same status messages as the server, and forwards the rest.
//
// This applies only to a standalone server. In a cluster, older versions map requests to the agents of all brokers,
// each of which forwards them, so a member would receive several batches. There, members wait at paused consumers.
//
// Members repeat requests that are lost with a connection or a broker.
package members
