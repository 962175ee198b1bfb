// Package integrity detects and repairs damage in the files of a data directory that hold no messages of an ordinary
// log. Package replication repairs those.
//
// A [Checker] has two mechanisms:
//
//   - Small files that are replaced as a whole, such as a consumer's state, get a spare copy with a checksum. A file
//     is restored from it if it is missing or invalid, or if its content has changed and its modification time has not.
//   - Streams that geomq keeps for itself, and Raft logs, have a checksum in each record. A damaged one is reduced to a
//     state that a power failure or a new disk could have caused, from which the node knows how to recover.
//
// [Checker.Repair] applies both before the broker starts. While the node runs, [Checker.Run] keeps the spare copies
// current and verifies the streams. It changes none of the broker's files, and requests a restart instead.
//
// Streams are verified at about 256 KB/s, with 10 s between passes. Spare copies are updated every second, or every
// 4 ms per stream and consumer if that is longer, and at a clean shutdown. Damage to the journal of deletions, or to an
// origin's control log or the log of a bucket, begins a new epoch.
//
// With the storage engine, [Parts] scrubs its files, and recovers the seals and journals. docs/design/storage.md lists the cases.
//
// # Failure
//
// A repair that is interrupted is repeated at the next start. Spare copies are not synced, and a corrupt one is
// ignored. A file that was written in the last second before a kill has no current copy, so a flipped bit in it may go
// unnoticed. After a kill, a missing older block file of these streams is not detected either, because compaction also
// removes such files. A stream has a second file after 4 MB.
package integrity
