// Package scrub re-reads the sealed blocks of a log in the background, at the origin and in replicas, and replaces the entries
// that do not match their seal. A checksum cannot find those, for example if they changed in memory before they were stored.
//
// A Scrubber reads the blocks oldest first, and compares each with its seal. At startup it reads the newest blocks first, because
// a power cut corrupts the most recent writes. A block that fails is fetched from another holder. If that copy matches the seal, the
// Repairer stores the entries that differ. A pass is repeated after 10 minutes at the earliest.
//
// # Guarantees
//
//   - Entries are only replaced from a block that matches the origin's seal.
//   - Status keeps reporting a block that could not be repaired, with the command to run. The replica is not rebuilt automatically,
//     because it may hold the last copy of other entries.
//   - Scrubbers that share a RateLimiter read one log at a time and stay within its rate, averaged over a few blocks.
//
// Blocks without a seal, control logs, and entries that retention removes before they are read are not checked. On a
// broker that takes seconds for a read, a block may be reported as incomplete until it is read again.
//
// # Concurrency
//
// Run is called once and starts no goroutine that outlives it. Status and Recheck are safe for concurrent use.
//
// # Failure
//
// No failure ends Run. An error in reading, fetching or storing is reported by Status, as Problem or with the block,
// logged once per distinct message, and retried within a minute.
//
// # Testing
//
// Everything runs under testing/synctest. Scheduling and rate limiting are pure, and the tests implement logs and holders in memory.
package scrub
