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
// # Effects of a stall
//
// A blocked writer holds the broker's locks. A stalled node therefore fails /readyz, stops serving links, and answers
// status requests without its broker. Another region records the event.
//
//   - If every node of a region stalls, gateways move the clients after about 10 s, and the region fails over after
//     about 15 s. Writes that complete later go to its own logs, and replicate as after a partition.
//   - If one broker of a cluster stalls, the others elect new leaders, and send messages without a key to their own
//     queues.
//   - If a master stalls, it gives up its lease and its slave takes over.
//   - If a slave or a witness stalls, nothing moves. It cannot vote, however, because votes are written to disk. Two
//     regions and a witness then survive no further failure.
//
// # Concurrency
//
// All methods are safe for concurrent use. Only one goroutine of Run touches the disk, and it holds no lock meanwhile.
// Reason and Stalled never block.
package diskstall
