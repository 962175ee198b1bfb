// Package natslink carries the sessions of package mirror over NATS.
//
// A sink connects to a broker of the holder's region as the user "link", whose
// account sees no streams and no client's messages. It publishes its Hello to
// geomq.open; one of the region's sources answers, and from then on both sides
// publish to each other:
//
//	geomq.l.<token>.k   to the sink
//	geomq.l.<token>.s   to the source
//
// The token is random, so that sessions can't meet. One connection serves one
// session and is never re-established: NATS would hide a loss from the protocol
// above, which finds its place again from the replica's own end anyway.
//
// Questions about where logs stand go to geomq.ask as plain requests, which one node
// of the region answers. What regions tell each other about who is there, and what
// votes need at once, goes to geomq.tell, which all nodes of a region hear.
//
// What clients put into buckets whose home is another region goes to geomq.put, with the subject behind it
// that they have published to.
//
// What is meant for one node of a region whose brokers keep copies of their own goes to
// the same subjects with the node's name behind them. Only the master answers for the
// region, so whoever dials a broker where nobody does tries the others first for a while.
//
// Messages are delivered in order. What is under way is bounded by the session's
// credit, therefore the limits of NATS' own on pending messages are lifted.
package natslink
