// Package scrub re-reads the sealed blocks of a log in the background, at the origin and in replicas, and serves
// another holder's entries in place of corrupt ones.
//
// A Scrubber reads the blocks from the disk, oldest first, and compares each with its seal. At startup it reads the newest
// blocks first, because a power cut corrupts the most recent writes. A block that fails is fetched from another holder;
// if that copy matches the seal, the entries that differ are stored as a Patch. An Overlay holds a log's patches and
// presents the log to sources with the patches applied. A pass is repeated after 10 minutes at the earliest.
//
// # Guarantees
//
//   - A patch is only made from a block that matches the origin's seal.
//   - Only a Repairer modifies the stream. If there is none, or it fails, Status keeps reporting the block, with the command
//     to run, until the local copy is repaired.
//   - Scrubbers that share a RateLimiter read one log at a time and stay within its rate, averaged over a few blocks.
//   - An Overlay does not verify what it serves. mirror.Prove wraps it and withholds any block that is still corrupt.
//
// Blocks without a seal, control logs, and entries that retention removes before they are read are not checked. On a
// broker that takes seconds for a read, a block may be reported as incomplete until it is read again.
//
// A patch is the fallback for entries that cannot be replaced in place. Sources serve it, but local clients read the
// stream without it. The replica is not rebuilt automatically, because it may hold the last copy of other entries.
//
// # Concurrency
//
// Run is called once and starts no goroutine that outlives it. Status and Overlay are safe for concurrent use. A Reader
// opened through an Overlay is not.
//
// # Failure
//
// No failure ends Run. An error in reading, fetching or storing is reported by Status, as Problem or with the block,
// logged once per distinct message, and retried within a minute.
//
// # Testing
//
// Everything runs under testing/synctest. Scheduling and rate limiting are pure, and the tests implement logs, holders
// and patch storage in memory.
package scrub
