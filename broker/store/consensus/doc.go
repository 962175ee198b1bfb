// Package consensus replicates a shard with go.etcd.io/raft. docs/design/storage.md explains the design.
//
//	m, err := consensus.Open(cfg)
//	m.Place(placement)            // and again whenever it changes
//	go m.Run(ctx)
//	m.Receive(broker, data)       // for each message that another broker's Config.Send has sent
//
// Every placed broker opens a [Member], and the members do the rest: they found the shard, elect a leader, replace members that have
// lost their state, follow the placement, catch up and repair damage. The leader has a shard.Writer.
//
// # Concurrency
//
// A Member has a shard's loop and worker, and no goroutine or clock of its own. Any goroutine may call Receive, Place, Transfer,
// Confirm, Leads and Status, and the methods of the Shard that allow it.
//
// # Failure
//
// After Run has returned an error, the owner calls Close. Unless the error was [ErrRemoved], it then opens the member again.
package consensus
