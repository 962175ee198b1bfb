// Package group is the pure core of multi-region consumer groups.
//
// A group is a durable consumer with the same name on every CommitLog of its topic, in every region. For each
// CommitLog, a Progress holds the completed offsets and the assigned region (Turn). Regions exchange and merge their
// Progress: positions by union, and assignments by the higher number. Updates may therefore be late, duplicated or
// reordered, and all regions still converge.
//
// # Guarantees
//
// A Position contains only offsets that some region's consumer has completed. If an update is lost or late, messages
// are processed again, but never skipped. Its Fingerprints identify the entries that those offsets had.
//
// While regions are connected, only one processes a part at a time: the assigned region releases it before another
// starts (see Next), and passes on its pending messages (see Carried).
// If the assigned region is declared down, another takes over with the next number. If the first was
// in fact alive, it pauses when it learns of the higher number. When it is assigned again, it counts the messages that
// both processed (see Interim).
//
// A part whose start is known only by its time delivers nothing until a region has found that start (see Began).
//
// A deleted group leaves a tombstone, until a Horizon replaces it. A Horizon expires only records that every region has
// read, of groups that no region needs.
//
// The package uses no clock and does no I/O. A Position is immutable.
//
// # Deleted groups
//
// A tombstone replaces the group in regions that learn of the deletion late. After 100 deletions, every region and
// witness reports how far it has read each control log, and which groups exist. The resulting Horizon has the offsets
// that all have read, and the groups that any of them listed. A record at or below these offsets is expired unless the
// Horizon lists its group. Nodes drop such records, and remove the group's consumers.
//
//   - If a region is down, it does not report, and nothing expires. Time alone expires nothing.
//   - If a node returns with an old disk or a backup, it reads the Horizon from any control log and drops the deleted
//     groups. A group that is changed there before that counts as created again.
//   - If one region has lost the record of a group, the others still list the group, so it stays.
//   - If a control log is created again and reuses offsets, its records are later than the time in the Horizon, so they
//     are not expired.
//   - Before a region reports, it copies a tombstone into its own control log if that still defines the group.
//   - If a name is used again, the new group starts above the Horizon's revision, so no old position applies to it.
//   - One tombstone stays for each dead-letter log, because nodes derive that log from the definitions.
//
// A Horizon has 8 bytes for each group and must fit into one record, so nothing expires while there are more than about
// 6,000 groups.
//
// # Strict order
//
// order.go defines the order across CommitLogs. The Progress of a failed region's log records both boundaries of its
// last four failovers, so every region derives the same order, wherever the members are. A global order would need a
// vote for each publish.
//
// Producers fail back some time after the decision. The failover region therefore takes the end of its log 0.5 s after
// it sees the origin's first new message, or after a minute without one. If the failover region is down or 5 s late,
// the assigned region uses its replica. While a region is draining, its failover region is not decided yet, so all
// other logs wait for up to 2 s, and after that only while the draining region has a backlog.
//
// Each log waits until the preceding one is finished, so members must fetch from all origins. If logs would wait for
// each other, one proceeds. A consumer stops exactly at a recorded boundary, and pauses within 0.3 s of a decision.
//
// # Retention
//
// A cursor skips expired messages silently. Every 0.3 s, the assigned region therefore compares the log's first offset
// with the consumer (see Expiry). The resulting count can miss messages that were removed within 3 s of their first
// delivery. If a group's topic is narrower than the log, the count covers the next 10,000 matching messages that were
// seen at the previous check, and after a restart only their first contiguous range.
package group
