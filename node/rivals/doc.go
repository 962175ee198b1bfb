// Package rivals keeps two processes of one node from taking entries for the same logs, such as a
// replacement and the old machine that has come back. One of them keeps its logs closed until the
// other has ended; which one decides gossip.Rival.
//
//	keeper := rivals.New(rivals.Deps{…})
//	for keeper.AwaitAlone(ctx) {
//		… // have the logs open until keeper.AwaitOutdone says why not
//	}
//
// Who has given way opens its logs in a new epoch, and what only it has goes to its ledger. Two that
// can't hear of each other both go on. One goroutine awaits; Watch and Show may be called from any.
package rivals
