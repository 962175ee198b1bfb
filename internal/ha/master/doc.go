// Package master elects the node that writes a region's logs when each node has a standalone broker (mode async).
//
//	m, err := master.New(master.Deps{…})
//	m.Open()            // once the node knows its logs
//	go m.Elect(ctx)     // takes part in elections
//	go m.Work(ctx, log) // for each of the region's own logs
//	m.Run(ctx)          // performs the node's role until ctx is cancelled
//
// A node is either master or slave. The master opens the region's logs like any origin. A slave replicates them into
// fenced origin streams, so promotion changes nothing on disk. Package election decides who holds the lease, and Member
// acts on it.
//
// # Guarantees
//
//   - A master whose lease may have expired blocks producers immediately, on whichever goroutine notices first.
//     Everything else happens in Run, which ends one role before it starts the next.
//   - Each term writes its own epochs, and only up to the offsets that a majority of the voters has reserved (term).
//     The next master starts after them, so no offset is used twice.
//   - A slave rejects entries from masters that it has promised not to follow (replicas).
//   - A change of a log's queues takes effect once a majority of the voters has stored it (notes).
//
// A Member is safe for concurrent use. After a crash, a node starts as a slave.
package master
