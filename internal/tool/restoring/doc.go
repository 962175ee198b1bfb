// Package restoring restores a node's data directory from a backup.
//
//	differences, err := restoring.Into(ctx, restoring.Config{Store: store, Index: index}, cfg)
//	copy, differences, err := restoring.Standalone(ctx, "/srv/copy", restoring.Config{…})
//	// then start a node with that configuration
//
// # Guarantees
//
// Messages keep their offsets and timestamps, and consumers their positions. A directory in which a node has run is
// refused. The result becomes visible atomically, after it was compared with the backup, so an interrupted restore
// looks empty to a node.
//
// A restored directory has no shutdown marker, so the node treats its logs as stale (see package recovery). It
// queries the other regions, fetches newer entries from them, and starts a new epoch that skips geo.GrowthBound
// offsets. Unless a running region has replicated the log, the epoch number is the time, so that a cursor can
// distinguish two restores of one backup.
//
// Only the gossip key decides whether the node belongs to the original deployment. Passwords and geomq's internal
// subjects are derived from the key again. A copy with its own key and the live deployment therefore reject each other,
// even if they know each other's addresses. Standalone always generates a new key.
//
// A copy keeps the names of the regions, because logs, consumers and applications use them. The file "absent" in its
// data directory lists the voters that were not restored, and the node takes over their work without their votes. A
// copy does not continue a stream migration, which would take the subjects from the clients of the source server.
//
// # The gap in the offsets
//
// If a running region knows a later offset of a log than the backup does, the gap is calculated from that offset and
// its time. A reader whose cursor is in the gap logs a warning, and continues with the first new message. For a log with such a
// gap, deleted_details is refused, because the list would be too long.
//
// Buckets and dead-letter logs that were created after the backup, and that no other region has, start at offset 1.
// Clients' own streams have no gap, and continue at their saved sequence.
//
// # Limits of JetStream
//
// JetStream refuses a stream's messages and consumers beyond a limit that was lowered after they were stored, so limits are
// applied after the contents.
//
// JetStream identifies the source of a stream by its creation time, which a restore changes. The last field of the
// header Nats-Stream-Source, which has that identity, is therefore removed. Memory streams are restored as file
// streams, so a client that declares one with memory storage must delete it first. A team's streams cannot be restored
// unless the team is in the users file.
//
// The brokers of a cluster must agree on the placement of logs and streams, so one directory cannot be restored alone. A restore
// runs all brokers in its own process, and the operator copies the directories to the machines. A master and its slaves
// all get the same data, because any of them may be elected. The exception is the ledger: the first node gets the records of all
// ledgers in the backup.
package restoring
