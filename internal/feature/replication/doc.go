// Package replication keeps a node's copies of logs identical to what their origins wrote.
//
//	manager := replication.New(replication.Deps{…})
//	copy := manager.Copy(log)
//	go manager.WatchBlocks(ctx)
//	go copy.Scrub(ctx)  // for each log, while this node leads it
//	go copy.Follow(ctx) // for each log that a link replicates
//
// Tuning applies operators' overrides to the links into this region: pauses, rate limits, priorities, credit, frame
// size and compression. While a link is paused or out of disk space, its replica polls for deletions.
//
// # Repair
//
// Missing and corrupt entries are restored in place, on every broker that has a copy (WatchBlocks, RepairBlocks). They are
// found by polling for new holes, by readers, and by a Scrubber, which re-reads sealed blocks. geo.Classify decides which offsets
// are missing, and chooseRemedy what happens to those that could not be restored.
//
// A replica is rebuilt from another holder, after the entries that only this region has were saved in the ledger:
//
//   - if a power cut has left a hole that cannot be filled in place (autoRepair);
//   - if an operator requests it, for example after the verification of seals has halted the link.
//
// A copy is never rebuilt while its link or Scrubber is running (see Copy.Pause), from a holder that is missing local
// entries, or from one that is being rebuilt itself. If the correct copy cannot be determined automatically, the link
// stays halted and reports why.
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
// # Concurrency and failure
//
// One goroutine calls LagLimiter.Watch; everything else is safe for concurrent use. ServeConfirms waits for its
// goroutines before it returns. A repair that a crash interrupts starts again, because the shutdown marker keeps a copy
// unclean until it was found to be complete.
package replication
