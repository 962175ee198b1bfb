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
// [Isolation] protects logs while a broker starts. It hides subjects that clients of other brokers must not reach yet,
// and keeps the broker out of the elections of logs whose newest entries it may have lost. It persists nothing: a
// broker that dies partway is isolated again at its next start.
package cluster
