// Package duplicates prevents two processes of one node, such as a replacement and the old machine that has come back, from
// accepting writes for the same logs. One of them keeps its logs closed until the other has exited; gossip.Duplicate
// decides which.
//
//	guard := duplicates.New(duplicates.Deps{…})
//	for guard.AwaitAlone(ctx) {
//		… // keep the logs open until guard.AwaitSuperseded returns an error
//	}
//
// A process that has yielded reopens its logs in a new epoch, and entries that only it has move to its ledger. Two
// processes that cannot reach each other both continue. The Await methods must be called from one goroutine; Watch and
// Show are safe for concurrent use.
package duplicates
