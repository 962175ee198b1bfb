// Package logadmin implements an operator's commands on a region's logs: showing, deleting and purging entries,
// republishing from the ledger, and retiring and removing logs.
//
//	s := logadmin.New(logadmin.Deps{…})
//	outcome, err := s.Delete(ctx, op, report)
//	go s.RepublishOrphans(ctx)
//	go s.RunLedgerRetention(ctx)
//	go logadmin.NewEraser(s, …).Run(ctx)
//
// # Orphaned entries
//
// RepublishOrphans publishes the open records of the ledger to the region's own log, at least once. A master also does that
// for its slaves. These records wait for an operator instead:
//
//   - those of a log with hold_orphans, or that the region no longer runs;
//   - those that ledger.Record.Automatic excludes, such as a bucket's;
//   - delayed messages whose drop the ledger may lack.
//
// Every purge records its selection and its time in the control log, for good. A record that one of them covers is closed
// without a publish, also if an operator asks for it. Its timestamp decides whether it precedes the purge.
//
// # Republishing a selection
//
// Replay publishes messages from a backup, an old disk or the log, as orphans are published. A header selects the groups that receive
// each (see group.Receives). The scope of a purge says which groups had not processed its messages. Nothing says that of a lost
// message, so all groups receive it. The former offsets are recorded in the control log, so that no region publishes them again.
//
// # Erasure
//
// A command deletes the entries that it selects, and the delayed messages from which they were delivered. The Eraser of each node
// then deletes its region's dead letters of them, and their records in its ledger. It finds those from the recorded deletions and
// purges alone, so it needs no state, and a node that was down catches up. Merged views follow the deletions by themselves.
// Finally the storage engine rewrites its files. AwaitErasure runs the same steps on all nodes at once, and waits for each.
//
// # Retired logs
//
// RetiredLogs manages the logs that are on a region's disks but not in its configuration. RetirementRule finds their
// topics, which must be blocked when the broker starts.
//
// A retired log accepts no messages and is not replicated. It remains readable, and follows its origin's deletions,
// until an operator removes it. If it is configured again, it is opened like any other log and continues where it
// ended. Its checkpoint is kept, so that no offset is reused.
//
// A node's configuration may be older than that of its region's other nodes, so it never closes a log that one of them
// has configured.
//
// # Logs without an origin
//
// FormerOrigins finds the replicas whose origin has left the log or the deployment. They run like any other replica. A
// replica applies max_age itself while its origin is down or removed, unless the origin had kept older messages than
// that limit allows. It never does so for delayed messages.
//
// If an origin is removed or has not answered for 5 s, another region that holds the log records a purge in its own
// control log. PendingPurges collects these records, and Service.ApplyPurges applies them to each copy, with provisional
// deletions. An origin that returns numbers them as its own.
//
// The other region may not number the deletion itself, because the origin may have unreplicated deletions, or may only
// be cut off. Each holder acknowledges the purge in its control log, and the holders merge their provisional deletions
// as sets, so that a lagging or new replica can pass the holes.
//
// An origin that returns fetches the provisional deletions before it restores lost entries. It adds the matches among
// its unreplicated entries, numbers all of them, and acknowledges the purge. The provisional deletions are then
// dropped. Until that happens, a node searches its copy again for each pending purge at every start.
//
// These limits apply to a purge without the origin:
//
//   - A purge by subject never deletes a message that was published after the command. Among the origin's unreplicated
//     messages, it goes by their timestamps. The origin corrects for clock skew if it reaches the region that recorded
//     the purge, and otherwise spares the last second.
//   - The flag --keep counts the messages of the local replica, and one deletion takes at most 500 ranges.
//   - An origin that starts applies pending purges before it opens the log only if it reaches another region.
//   - The status reports a reachable region that is still outstanding after a minute. geomq verify does not, because it
//     counts a deleted message as equal to a stored one.
//
// # Guarantees
//
//   - A deletion is recorded with the digests of its entries before any is removed, so that every holder learns why
//     they are missing. The next operation or recovery finishes an interrupted deletion.
//   - A deletion is numbered only after every other region has reported the deletions that it knows.
//   - A republished entry keeps its idempotency key. Entries that their producers have already resent are skipped.
//   - Retention removes no open record from the ledger.
//
// # Concurrency
//
// A Service is safe for concurrent use. Deletions from one log are serialised. A node never purges and republishes at the same
// time, and reads the purges again for each batch of orphans.
package logadmin
