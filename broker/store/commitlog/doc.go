// Package commitlog stores one part as a directory of segments, each of which is a sequence of chunks.
//
//	log := commitlog.Open(options, dir, config, state) // the state is from the owner's manifest
//	err := log.Clean()
//	log.Append(entries)
//	...
//	state, err = log.Sync()
//	// store the state in the manifest, and then
//	err = log.Release()
//
// # Durability
//
// A Log has no write-ahead log and no manifest. Its owner has both, and after a crash it opens the Log with the last durable [State]
// and repeats the mutations since then. They are idempotent, because a State may already include some of them. checkpoint.go argues
// the order of writes and syncs.
//
// After a failure to write, sync or close the files that are appended to, all further writing fails, and the owner recovers as after a
// crash. A failure in the new files of a rewrite leaves the Log as it was.
//
// # Holes and damage
//
// Each offset of the extent has an entry, is a hole, or is damage. Delete and Trim hide entries at once, and Rewrite removes their bytes.
// A chunk that fails its checks or cannot be read is damage. So are the offsets of a marker, which stands for damage in a rewritten
// segment and in an export. Every read tries a damaged chunk again, and clears the damage if it succeeds.
//
// Searches pass damage, and part.Store.Holes reports it. In a compacted log part.Checked takes every hole for explained, so there a
// search fails with a *part.HoleError instead.
//
// # Concurrency
//
// One goroutine calls the mutations: Append, AppendChunks, Skip, Lose, Delete, Trim, Restore and Import. One goroutine calls Flush, Sync, Release and
// Rewrite. Everything else is safe for concurrent use. Only Restore, Import, Repair and Close wait for the second goroutine's I/O.
// The package starts no goroutines, and reads no clock.
package commitlog
