// Package engine runs all shards of one broker, and connects them to those of the region's other brokers. docs/design/storage.md
// explains the design.
//
//	e, err := engine.Open(ctx, cfg)
//	defer e.Close()
//	err = e.Create(ctx, id, engine.Placement{Copies: 3}, shard.Config{})
//	err = e.Do(ctx, engine.Request{Part: id, Trim: 1000}) // at any broker
//	store, err := e.Open(id)                              // at a broker with a copy
//
// Each broker has a shard for its single-copy parts. In a cluster it also has a member of the control shard, and of the replicated
// shards that the directory places on it. The leader of a shard receives its parts' publishes through package publish.
//
// # Guarantees
//
// A request is executed by the leader of its part's shard, and its result is current, including a refusal. It is retried until its
// context ends, unless it may have had an effect. Concurrent and interrupted calls of Create and Remove never put a part into two
// shards. If lost data brings back a removed part, only the copy that the directory names is served, and neither is deleted.
//
// [Engine.Move] loses no acknowledged change, and at no time do two copies of a part accept one. An interrupted move is completed or
// undone without its caller.
//
// A planned change of the leader answers every publish that has reached a broker. Meanwhile, producers get "no responders".
//
// # Concurrency
//
// An Engine is safe for concurrent use. Each shard has a goroutine that supervises it, and one for each term that it leads.
//
// # Failure
//
// A shard that fails is opened again from its files, and the others keep running. A lasting failure is reported as a sys.Task. If
// the disk is full, a ballast file is removed first, and producers are refused until there is room to write it again.
package engine
