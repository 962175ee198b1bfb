// Package natslink carries the sessions of package mirror over NATS.
//
// A sink connects to a broker in the holder's region as the user "link", whose account sees no streams and no client
// messages. It publishes its Hello to geomq.open. One of the region's sources replies, and both sides then publish to
// each other:
//
//	geomq.l.<token>.k  to the sink
//	geomq.l.<token>.s  to the source
//
// The token is random, so sessions cannot collide. A connection serves one session and never reconnects: NATS would
// hide a message loss from the link protocol, which resumes from the replica's end anyway.
//
// Queries for the state of logs are plain requests to geomq.ask, which one node of the region answers. Heartbeats
// between regions and urgent election messages go to geomq.tell, which all nodes of a region receive.
//
// Puts to a bucket whose home is another region go to geomq.put, followed by the subject that the client published to.
//
// Requests for a specific node, in a region whose brokers keep their own copies, use the same subjects followed by the
// node's name. Only the master responds for such a region, so a dialer that finds no responder at a broker prefers the
// others for a while.
//
// Messages are delivered in order. The session's credit bounds the bytes in flight, so NATS's own limits on pending
// messages are disabled.
//
// # Paths
//
// A Dialer measures the latency of each destination, from which timeouts are derived. Its Monitor requests the TCP counters of the
// busiest connection from that connection's broker, at geomq.tcp. When connections time out, it probes for an MTU black
// hole, and lowers the segment size of later connections if there is one.
//
// # Why a client connection
//
// An operator has to open and secure only the client port. The cost is that entries pass through one more local server
// at each end. Leaf nodes and NATS gateways would join the accounts of two clusters, so that both would store a message
// as their own. Reading the remote streams, as JetStream mirrors do, would require rights on all streams, and entries
// could not be packed before they are sent.
package natslink
