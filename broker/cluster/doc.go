// Package cluster manages the leaders and copies of logs among the brokers of a region.
//
// An [Inventory] lists the logs. It never waits for a dead broker: a log whose leader does not respond is listed with
// its last known state. [Reports] tracks each log's leader and last offset without API requests. Both are safe for
// concurrent use.
//
// [Leaderships] transfers a broker's Raft leaderships, of streams, consumers and the meta group, to the caught-up
// broker with the fewest. Producers may see a rejection or two, but lose nothing. An election can override a transfer,
// so each call queries the current leaders.
//
// A [Placement] changes which brokers store a log and its seals, while producers and readers continue. Each call waits
// until the copies are complete, and resumes an interrupted change.
//
// A [Roster] is the list of brokers that the storage engine needs.
//
// A [Membership] moves all copies away from a broker, and removes it from the cluster's quorums.
//
// [Isolation] protects logs while a broker starts. It hides subjects that clients of other brokers must not reach yet,
// and keeps the broker out of the elections of logs whose newest entries it may have lost. It persists nothing: a
// broker that dies partway is isolated again at its next start.
//
// # Failure detection
//
// Brokers report to each other every 150 ms, and start elections in the Raft groups whose leader has gone silent
// (detector.go). If the route to that broker is closed, as after a crash, the timeout is 0.4 s. If it is open, as in a
// partition or a freeze, the timeout is 1 s plus 8 times the brokers' recent scheduling delay, so an overloaded machine
// lengthens it instead of causing elections. A broker that announces a stalled disk counts as failed at once. An
// election begins after a random delay of up to 0.8 s, and is retried with backoff.
//
// A broker sends the heartbeats of all its groups together, every 0.75 s. It sends them every 0.3 s while another
// broker is down or has a group without a leader.
//
// Brokers ping each other every 2 s, and close a route after two unanswered pings. A frozen broker thus leaves all
// queue groups within 6 s. Until then its share of the requests times out and must be retried.
//
// Two brokers have four connections, and a leader can be elected when only one is established. Messages for the others
// are dropped until then, so a starting broker waits up to 5 s for all connections to each broker that it has met.
//
// # Status while a broker is down
//
// For a minute after a failure, JetStream's stream list waits up to 4 s for the failed broker, which would make the
// region look unreachable. The Inventory shows the last known state after 300 ms instead. It shows a leader without a
// quorum as waiting after 1.5 s, whereas JetStream reports it as the leader for 10 to 20 s. Longer timeouts would delay
// every command. geomq cannot declare the broker dead to the server, because only a connection may have been lost.
//
// A client's list still takes 4 s, and omits the streams of a frozen broker. geomq subtracts those from the total, or
// clients would request further pages without end.
//
// # Power failures
//
// JetStream lets a broker participate before geomq has inspected its data, so a broker that may have lost data starts
// twice (isolation_unclean.go). The other copies are then rebuilt from the leader's, after the leader has filled its
// own gaps from them. Comparing the copies would cost as much as copying. Only a leader that has applied its whole Raft
// log is trusted about the end of a log. These alternatives were rejected:
//
//   - The other brokers cannot close the logs of an absent broker, because JetStream does not change such a stream.
//   - A broker that lost power cannot start empty, because if all lost power, their disks are the only copies.
//   - The broker with the longest copy cannot be made the leader, because JetStream elects by its Raft log.
//   - If every log that lost its quorum were unclean, restarting two processes together would copy everything.
//
// A copy can also end before its own Raft snapshot, which blocks elections (deadlock.go). Changes of a group's members are
// synced about 0.3 s after they are made (membership_sync.go).
//
// With mode multi-master, a queue has two subjects. A starting broker hides the one that was open and opens the queue
// with the other, because a running server cannot change what it hides.
//
// There is a single copy until the others are rebuilt, and consumers that existed only on an absent broker are removed.
// With flush async, entries that only one broker had on disk are lost if another becomes the leader. A single-copy
// queue may reuse offsets if it runs for long without reaching the other brokers, and then loses its disk while all
// other regions are unreachable.
package cluster
