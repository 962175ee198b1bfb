// Package diskstall detects a disk that stops completing writes without returning an error, as a network volume does
// during a storage outage.
//
// A Detector writes and syncs a small file in the data directory every 2 s. The disk is stalled when that write has
// been blocked for 5 s. It has recovered after three writes in a row have completed without another stall, so a disk
// that only works for a moment stays stalled.
//
// # Guarantees
//
//   - A stall is detected 5 to 7 s after it begins. A shorter pause of the disk is ignored.
//   - Time during which the process was paused does not count, because the Detector counts its own ticks.
//   - On a busy disk, a sync can wait behind many other writes. On Linux, time during which the block device completes
//     writes therefore does not count, for up to a minute. File systems without a block device, such as NFS, do not
//     provide that information.
//   - A write that fails is not a stall. The broker and package diskspace handle errors and full disks.
//   - The file is unlinked as soon as it is created, so backups and other versions do not see it.
//
// # Concurrency
//
// All methods are safe for concurrent use. Only one goroutine of Run touches the disk, and it holds no lock meanwhile.
// Reason and Stalled never block.
package diskstall
