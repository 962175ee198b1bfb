// Package kv manages the KV buckets that are replicated to all regions.
//
//	known := kv.NewDefinitions(cfg, log)
//	m := kv.New(kv.Deps{Definitions: known, …})
//	go m.Run(ctx)
//	m.Apply(record) // a bucket definition from any region's control log
//
// A bucket is a log that one region writes, its home. NATS clients read from their region's replica. The Manager
// forwards puts from other regions to the home, in order for each key, so revisions and compare-and-set are consistent
// everywhere. While the home is unreachable, puts are rejected with an explanation.
//
// A client reads its own writes. In the home, gets read the log that has acknowledged the put. Elsewhere, the forwarder holds
// the acknowledgement until a get returns its revision. A slave accepts no puts, so its gets have no such guarantee.
//
// The newest Definition wins. All methods are safe for concurrent use.
//
// A bucket cannot have a name that a client or a team already uses. An application that creates a replicated bucket at
// startup gets the existing one if it requests the same history. A watcher with UpdatesOnly receives every later change
// of its region's copy, including older puts that are replicated late.
//
// Each new Definition increments the number in the name of the bucket's log, so no offset is reused. If a bucket is
// deleted and created again, its revisions continue 50,000 higher, so that an old revision never matches a new value.
//
// # Storage
//
// In every region, the stream KV_conf mirrors the local copy of the bucket's log, such as KV1=conf@us-east. A mirror
// keeps the sequences of its source, so a revision is an offset. Each region thus stores a bucket twice. The log
// cannot serve as both: clients expect the name KV_conf, but a replica has its origin in its name. Stream infos hide
// that KV_conf is a mirror, because clients would otherwise send puts under the log's name.
//
// A key's value is read from the log, which reports its damage. The mirror serves watchers, lists of keys and older
// revisions, each only after every copy has caught up with the log and been compared with it (package tenants). A mirror
// that differs is rebuilt. So is a single copy after an unclean shutdown, because it is not synced. Gets continue
// meanwhile, and running watchers resume within 10 s.
//
// The log keeps only the newest revisions of each key, so it has no seals. It has no other retention, because a rebuilt
// region would miss keys that rarely change.
//
// A purge is an entry with a rollup header. The log of each holder, and each mirror, drops the key's earlier revisions when it
// receives that entry. Every node then rewrites the files of its mirror, which JetStream would leave as they are.
//
// In a cluster, the followers of an empty mirror cannot apply a gap in its source, because nats-server does not
// replicate where the mirror begins. A node that sees this error removes KV_conf, and the region rebuilds it from the
// log.
//
// # Why one home
//
// If the last writer won, revisions would differ between regions, and Create and Update could succeed for two clients.
// With a vote on each put, even clients in the home region would wait for a round trip between regions.
//
// # Moving the home
//
// The new home starts a new log as a copy at the same offsets (move.go). Continuing the old log could give one offset
// two entries after a partition. Writing each key again would change all revisions, and send every key to every
// watcher. After the move, each region rebuilds KV_conf, which cannot be watched until it is complete. Watchers notice
// that their consumer is gone, and resume within 10 s. A move is refused while the new home's link is paused or halted.
//
// If the old home is lost, an operator declares that, and the new home skips geo.GrowthBound. An automatic move would
// create two homes in a partition. A vote would prevent that, but would lose acknowledged puts without consent. When
// the old home returns, its unreplicated puts go to its ledger, because it is unknown whether these older values are
// still wanted. If two regions are made the home at once, all regions choose the same definition.
//
// If the home loses puts, for example in a restore, a region that had them moves them to its ledger and rebuilds its
// replica. It then writes their keys again, so that watchers learn that they have reverted (orphans.go). A watcher that has seen
// a put which no region has kept resumes after a revision that the log has skipped, and receives all current values instead.
package kv
