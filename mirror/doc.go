// Package mirror replicates CommitLogs from a region that holds them to replicas in other regions, at the same offsets,
// and verifies that the copies are equal.
//
// A Link pulls one log into one replica. It runs in the replica's region and drives the protocol: it reads its position
// from the replica, requests the next offset from a holder, and grants credit for the bytes in flight. Sources serves
// links at the holder and keeps no state between sessions. A Sealer runs at the origin and writes the digest of each
// complete block, against which links verify their replicas. See docs/design/links.md and seals.md for the rationale.
//
// # Guarantees
//
//   - A replica accepts only the offset after its last one. A message that was dropped, duplicated, reordered,
//     corrupted or sent in another session ends the session before any of it is applied. The next session resumes at
//     the replica's end.
//   - An offset of a replica never changes its entry. A replica is never rewritten, and skips only offsets that are
//     provably holes: between two epochs, deleted by the origin, compacted in a control log or a bucket's log, or
//     accepted as lost by the operator.
//   - Entries that a new epoch orphans are written to the ledger before they are removed from the replica.
//   - A Link halts, and Status reports why, if continuing would lose entries or reuse an offset: retention overtook the
//     link, the holder lost its tail or is missing an offset, or two entries share an offset. It rechecks every few
//     seconds and resumes automatically once the cause is gone.
//   - At most LinkConfig.Credit uncompressed bytes are in flight regardless of lag, except for a single larger entry
//     and for credit that a link on a high-latency path borrows from its node's CreditPool.
//   - A seal is stored in a replica only after the block was verified against it.
//
// Entries that the origin's retention removed before they were replicated are not recovered, and a Head may be up to
// one heartbeat old.
//
// # Concurrency
//
// Sink and Source are pure state machines (events in, actions out; no clock, no I/O), each used by one goroutine. A
// Link has one goroutine that owns its Sink, followed by pipeline stages that unpack, apply and verify. Run returns
// when all of them have exited, and Status may be called at any time. Sources is safe for concurrent use; Serve runs
// one session and returns when its goroutines have exited. Packer, Unpacker and their digests are not safe for
// concurrent use.
//
// # Failure
//
// Every session ends with a Cause, which is counted in LinkStatus.Refused and determines the next step: a new session
// within half a second, subject to Admission, or a halt until something changes. Run does not return session errors.
// Every wait has a timeout: for a Welcome, for an unresponsive peer, for a Send on a dead connection, and for a query
// to the broker.
//
// # Testing
//
// memlog_test.go and memnet_test.go implement the interfaces of interfaces.go in memory, and complete links run on them
// under testing/synctest. The scripts in testdata drive the state machines; `go test -run Script -update` regenerates
// them, so review the diff. -chaos.seed replays one random fault schedule, and -tags slow,mutation checks that the
// tests detect deliberate bugs.
package mirror
