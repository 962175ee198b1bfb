// Package replication keeps a node's copies of logs identical to what their origins wrote.
//
//	manager := replication.New(replication.Deps{…})
//	copy := manager.Copy(log)
//	go manager.WatchDamage(ctx)
//	go copy.Scrub(ctx)  // for each log, while this node leads it
//	go copy.Follow(ctx) // for each log that a link replicates
//
// Tuning applies operators' overrides to the links into this region: pauses, rate limits, priorities, credit, frame
// size and compression. While a link is paused or out of disk space, its replica polls for deletions once per
// heartbeat. No handshake has compared the two histories then, so it removes an entry only if its digest matches the
// record.
//
// # Repair
//
// Missing and corrupt entries are restored in place (WatchDamage, RepairMissing). The storage engine records the damage that any read
// finds, and a Scrubber finds entries that do not match their seal. geo.Classify decides which offsets are missing, and chooseRemedy what
// happens to those that could not be restored.
//
// A replica is only rebuilt from another holder if an operator requests it, for example after the verification of seals has halted
// the link. The entries that only this region has are first saved in the ledger.
//
// A copy is never rebuilt while its link or Scrubber is running (see Copy.Pause), from a holder that is missing local
// entries, or from one that is being rebuilt itself. If the correct copy cannot be determined automatically, the link
// stays halted and reports why.
//
// # Repair in place
//
// The brokers of a cluster repair each other first. The log's leader then asks slaves, the master and other regions. A holder must
// have the same preceding entry and the same epochs up to the damage, although either side may have later epochs. It
// verifies a sealed block before it sends it. If it has a hole in that block itself, it verifies only the checksums of
// the entries. An entry may be deleted while it is fetched, so the deletion records are applied again afterwards.
//
// If entries are still missing, the remedy depends on the cause:
//
//   - If a holder has them or has not responded, the status reports the offsets, and the broker retries at least every
//     30 s.
//   - If corrupt bytes destroyed them before they were replicated, at an origin that has replicas but only one copy in
//     its region, the log is recovered again. That records the loss and begins a new epoch.
//   - In all other cases they are reported until an operator records the loss.
//
// Links read only the leader's copy, and may get it from a cache. Damage in a cached chunk or on a follower is therefore found only
// when package integrity scrubs that copy, or when another broker asks for those entries. Until then the follower is shown as in sync.
//
// The event log.repaired lists five ranges of restored offsets in its text, and up to 1,000 in data.offsets, the last
// of which spans any further ranges. A slave cannot record events, and writes its repairs to its log output.
//
// # Rebuilding a replica
//
// A rebuild copies the whole log, because readers must not see another entry at an offset that they know. They see the
// log grow from its beginning, and its consumers are lost.
//
// # Confirmed publishes
//
// ServeConfirms reports to clients which other regions have replicated their message. Package geo/confirm defines the
// request and the reply.
//
// A region counts as holding a message only if it confirmed so within the last second, because it may lose its disk.
// The reply is sent when enough regions have the message or the client's timeout expires, and includes the state of
// every region. Regardless of the number of waiting clients, at most one query per region and log is in flight.
//
// # Limits on lag
//
// A LagLimiter enforces max_unreplicated. It tracks how many messages of a region's own log have been replicated to too
// few other regions. While there are too many, producers are refused, or gateways delay their messages.
//
// An unreachable region is assumed to be at its last known offset. A log may exceed its limit by what it accepts in one
// LagPollInterval plus one second, until it is fenced.
//
// If a link is only slightly too slow, refusing producers opens and closes the log every few seconds. With the action
// slow, the node computes a delay of at most 1 s for gateways instead (laglimit_throttle.go). A delay that depends on
// the lag alone would oscillate far beyond the limit. Delaying acknowledgements would not slow a producer that does not
// wait for them, and a byte rate would have to be divided among independent gateways.
//
// # Concurrency and failure
//
// One goroutine calls LagLimiter.Watch; everything else is safe for concurrent use. ServeConfirms waits for its
// goroutines before it returns. A repair that a crash interrupts starts again when the remaining damage is
// found.
package replication
