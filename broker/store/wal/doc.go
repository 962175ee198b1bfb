// Package wal is the write-ahead log of a shard. It stores Raft's entries and hard state, also for a shard without consensus.
//
//	w, recovered, err := wal.Open(options, applied) // or Create
//	err = w.Save(ready.HardState, ready.Entries)
//	err = w.Sync()                                  // before acknowledging them
//
// A checkpoint calls [WAL.Cut] when it begins, and [WAL.Release] once its manifest is durable.
//
// # Guarantees
//
// An entry replaces all entries from its index on. [Open] returns everything that was saved before the last successful Sync, after
// any sequence of kills, power failures, full disks and failed syncs. It may also return a prefix of the later entries, and a later
// hard state, but never without the entries that were saved before that hard state or with it.
//
// If synced records may be damaged or missing, Open returns a [LossError]. One case is ambiguous: after a power failure, the last
// synced batch is taken for a torn write if a sector of it also reads as zeros, or if the file ends within it.
//
// # Snapshots
//
// To install a snapshot, first make the manifest with its position durable. Then save a hard state that commits this position,
// before the entries that follow it or together with them. Those may leave a gap after the WAL's last entry. Open drops the entries
// of the history that the snapshot has replaced.
//
// # Files
//
// The directory has consecutively numbered log files, and the file "synced", which says how far the newest one is durable. Each log
// file begins with the state that its predecessors had reached, so replay can begin at any file. Files are never reused.
//
// # Failures and concurrency
//
// The first failed write, sync or close fails all later calls. Close the WAL, and open it again. A WAL is not safe for concurrent use.
package wal
