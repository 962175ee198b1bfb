// Package states decides which regions are serving, and which region takes over for one that is not.
//
// A Table is one node's immutable snapshot of these decisions, read from the control logs. Two nodes may have different
// tables while a record is being replicated; a Decision with a higher Term replaces one with a lower Term.
//
// # Failure detection
//
// Twice a second, every voter reports to all others which regions it has not reached for failover.down_after. Link
// heartbeats count as contact, but gossip does not, because it may be minutes old. Time during which the local process
// was paused is excluded, or it would resume and declare all others down. A region that has never been up is not
// declared down, and no region is during the first 15 s after a start.
//
// # Impaired regions
//
// A region can be reachable but unable to work, so each report includes the node's fault, if it has one. A region is
// impaired when all of its reports have had a fault for failover.down_after plus 5 s, which allows for an election. It
// is then treated as unreachable: it is failed over, cannot be a failover region, and does not count towards a
// majority. One report without a fault clears that state, so a slave or an isolated broker cannot fail its region.
// Package failover lists the faults.
//
// A shared fault does not end everywhere at once, so a region that has just recovered waits equally long before it
// counts another as failed. With two voters, failover.on_silence applies, because the reachable nodes may be a minority
// of a working region.
//
// # Failback
//
// Only a region itself knows whether its logs are open and its replicas complete. It therefore claims its work back,
// after failover.home_after of contact with a majority. If it soon fails again, that delay doubles, up to 16 times the
// setting. A drained region fails back once all of its running nodes have restarted. Until then, or after a failover with
// --force, a region fails back automatically only if no other region is serving.
//
// # Concurrent drains
//
// A region records its drain, reads the decisions of its failover region, and only then hands over. The last region to
// begin a drain thus sees all others and is refused, so one region always remains.
//
// # Stale states
//
// After a restart, a pause or a partition, a node may consider a region down although it has failed back. Two rules
// keep the node from taking over the groups of that region:
//
//   - Every message between regions carries the sender's decisions, and the receiver applies them first. Its states are
//     therefore never older than the group positions that it has received.
//   - A group is taken over without a handover only if its region has been observed as unreachable or impaired since
//     the start or pause, or confirms the decision itself.
package states
