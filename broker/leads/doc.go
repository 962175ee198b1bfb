// Package leads transfers a broker's Raft leaderships, of streams, consumers and the meta group, to other brokers.
// [Reports] tracks the leader and end of each log without API requests.
//
//	l := leads.Of("us-east-1", api)
//	err := l.HandOver(ctx, fit, progress) // before the broker stops
//	moved, err := l.EvenOut(ctx, fit) // while all brokers are up
//
// A leadership goes to the caught-up broker with the fewest. Producers may see a rejection or two, but lose nothing.
// The cluster's election has the final say, so each call queries the current leaders.
package leads
