// Package integrity scrubs the files of a data directory, and repairs those that hold no messages of a log. Packages replication and
// view repair the logs.
//
// [Parts] scrubs all files in the directory store, and recovers the seals and journals. docs/design/storage.md lists the cases.
//
// A [Checker] is responsible for the files of JetStream and of the node itself. It has two mechanisms:
//
//   - Small files that are replaced as a whole, such as a consumer's state, get a spare copy with a checksum. A file
//     is restored from it if it is missing or invalid, or if its content has changed and its modification time has not.
//   - Buckets' mirrors and JetStream's Raft logs have a checksum in each record. A damaged one is removed, and is then rebuilt from
//     the bucket's log or from another broker.
//
// [Checker.Repair] applies both before the broker starts. Of the streams in which an earlier release stored logs, it only restores
// the small files, and leaves the rest to the conversion. While the node runs, [Checker.Run] keeps the spare copies current and
// verifies the mirrors. It changes none of the broker's files, and requests a restart instead.
//
// Mirrors are verified at about 256 KB/s, with 10 s between passes. Spare copies are updated every second, or every
// 4 ms per stream and consumer if that is longer, and at a clean shutdown.
//
// # Failure
//
// A repair that is interrupted is repeated at the next start. Spare copies are not synced, and a corrupt one is
// ignored. A file that was written in the last second before a kill has no current copy, so a flipped bit in it may go
// unnoticed.
package integrity
