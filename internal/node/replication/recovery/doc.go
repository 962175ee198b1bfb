// Package recovery recovers the logs that a node's region writes, after each start of its broker, and opens them to
// producers.
//
//	manager := recovery.New(recovery.Deps{…})
//	log := manager.Origin(handle, queue)
//	log.Open(ctx)             // returns when producers may write, here or at another broker
//	log.SyncFence(ctx, "why") // blocks producers; an empty reason admits them again
//	log.Seal(ctx)             // while this node leads the log
//
// A log may have lost its tail since it was last written, through a power cut, an old disk image or a new disk. The
// pure package machine decides whether it continues unchanged, fetches entries back from other regions, or
// starts a new epoch. This package queries the other regions and executes the decisions on the broker.
//
// # Guarantees
//
//   - Producers are admitted only when the results of all decisions are on disk.
//   - Before any repair starts, the shutdown marker records that the log is unclean, and the checkpoint records the
//     offsets that other regions reported. After a crash, recovery restarts from there.
//   - The checkpoint of an open log is always ahead of its end (see Watch), so a new epoch never starts at an offset
//     that was used.
//   - An origin that may have lost deletion records numbers no new deletion until all regions have reported theirs.
//
// Only time in which other regions could have answered counts towards broker.open_wait, so a slow origin does not
// mistake a healthy region for unreachable. The regions do not vote on the end of a log, because that would require a
// majority although the origin is the only writer.
//
// # Gaps inside a log
//
// Damage can also remove entries from the middle of a log, so an unclean log is scanned for gaps.
//
//   - If no region has the entries, they are counted as lost and recorded as deleted. Links and proofs
//     understand that record.
//   - If another region has them, they are restored in place.
//   - If an unreachable region may have them, the log opens with the gap, and is repaired when that region returns.
//
// Truncating the log at the gap would lose hours for a gap of seconds.
//
// # Diverged origins
//
// An origin that was restored from a snapshot may end with other entries than its replicas. Those move to the ledger, the log is
// removed, and all of it is fetched again.
//
// While a whole log is fetched, it is closed, has one copy fewer, and has lost its consumers. If the origin is killed
// meanwhile, purged entries may reappear. If it is killed after the removal and no region answers at its next start,
// links halt until they are repaired. A replica that had sealed a block and lost the same entries also needs a repair.
//
// # Duplicate nodes
//
// A DuplicateGuard prevents two processes of one node, such as a replacement and the old machine that has come back,
// from accepting writes for the same logs. One of them keeps its logs closed until the other has exited;
// gossip.Duplicate decides which.
//
//	guard := recovery.NewDuplicateGuard(shared)
//	for guard.AwaitAlone(ctx) {
//		… // keep the logs open until guard.AwaitSuperseded returns an error
//	}
//
// A process that has yielded reopens its logs in a new epoch, and entries that only it has move to its ledger. Two
// processes that cannot reach each other both continue. The Await methods must be called from one goroutine; Watch and
// Show are safe for concurrent use.
//
// The newest process cannot simply win, because an old machine that has just been switched on is also the newest. A
// lease from other regions would stop the producers of a partitioned region. The losing process does not exit, because
// a supervisor would restart it.
//
// If a replacement has reached no other region, it still has the newer epoch, and the old process waits until the
// replacement is stopped. Two copies of one disk write in the same epoch, so links detect the divergence and halt.
//
// In a cluster, NATS refuses a second server with the same name, but its retries disturb JetStream. A broker therefore
// asks its peers first, and exits if its name is still in use after 5 s.
//
// # Concurrency and failure
//
// One goroutine recovers a log; everything else is safe for concurrent use. In a cluster, only a log's
// leader recovers it, after giving the previous leader time to stop, because two concurrent recoveries would start two
// epochs. The followers wait until the log is unfenced. If it stays fenced for another reason, such as a full disk, they
// ask the leader. Broker errors are retried.
package recovery
