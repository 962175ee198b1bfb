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
// # Duplicate nodes
//
// A DuplicateGuard prevents two processes of one node, such as a replacement and the old machine that has come back,
// from accepting writes for the same logs. One of them keeps its logs closed until the other has exited;
// gossip.Duplicate decides which.
//
//	guard := recovery.NewDuplicateGuard(recovery.DuplicateDeps{…})
//	for guard.AwaitAlone(ctx) {
//		… // keep the logs open until guard.AwaitSuperseded returns an error
//	}
//
// A process that has yielded reopens its logs in a new epoch, and entries that only it has move to its ledger. Two
// processes that cannot reach each other both continue. The Await methods must be called from one goroutine; Watch and
// Show are safe for concurrent use.
//
// # Concurrency and failure
//
// One goroutine recovers a log; everything else is safe for concurrent use. In a cluster, only the leader of a log's
// stream recovers it, after giving the previous leader time to stop, because two concurrent recoveries would start two
// epochs. Broker errors are retried.
package recovery
