// Package shard is a broker's copy of a shard: a state machine over some parts, their cursors and their message IDs, with one WAL.
// docs/design/storage.md explains the design.
//
// A [Driver] commits the batches. [Solo] does so with an fsync, and package consensus with Raft:
//
//	s, err := shard.OpenSolo(shard.Options{Dir: "local", Logs: commitlog.Options{FS: vfs.OS(dir), Cache: cache}})
//	go s.Run(ctx)
//
//	w := s.Writer()
//	w.Lock()
//	if w.Err() == nil {
//		w.Tail(id).Append(&e)
//		w.After(reply)
//	}
//	w.Unlock()
//
// # Guarantees
//
// A function passed to [Writer.After] receives nil only when the records before it are durable, on a quorum if there are peers, unless Config.Lazy allows otherwise, and
// readers of this copy see them. Readers see no other records. Each record is idempotent, so a part's logs may be ahead of the applied
// entry: after a start, because a checkpoint does not stop the state machine, and after a [CatchUp].
//
// # Concurrency
//
// One goroutine, the loop, applies entries and writes the WAL. Another, the worker, compresses chunks, writes checkpoints and rewrites
// segments. [Shard.Run] provides both, and a simulation calls their steps itself. Any goroutine may use the [Writer], and call Part,
// Parts, Read, Applied, Changed, Serve and the Wake methods. All other methods belong to the loop.
//
// # Failure
//
// Any error of the loop or of the worker ends the shard, and nothing is retried. Its owner closes it, and opens it again from its files.
package shard
