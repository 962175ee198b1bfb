// Package cluster tracks the brokers of a region and the logs on them, and takes brokers out of service. Package logstore replicates
// the logs and elects their leaders.
//
// A [Roster] is the durable list of the cluster's brokers.
//
// An [Inventory] lists the logs. It never waits for a dead broker: a log whose leader does not respond within 300 ms is listed with
// its last known state. [Reports] tracks each log's leader and last offset without requests. Both are safe for concurrent use.
//
// [Leaderships] transfers a broker's leaderships in JetStream, of streams, consumers and the meta group, to the caught-up broker with
// the fewest. An election can override a transfer, so each call queries the current leaders.
//
// A [Membership] moves all copies away from a broker, and removes it from the cluster's quorums.
//
// # While a broker is down
//
// Clients' own streams and buckets' mirrors are JetStream's, and elect new leaders after 4 to 9 s, as in any NATS cluster.
//
// Brokers ping each other every 2 s, and close a route after two unanswered pings. A frozen broker thus leaves all
// queue groups within 6 s. Until then its share of the requests times out and must be retried.
//
// Two brokers have four connections, and a leader can be elected when only one is established. Messages for the others
// are dropped until then, so a starting broker waits up to 5 s for all connections to each broker that it has met.
//
// For a minute after a failure, a client's list of streams takes 4 s, and omits the streams of a frozen broker. geomq subtracts
// those from the total, or clients would request further pages without end.
package cluster
