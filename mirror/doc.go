// Package mirror replicates CommitLogs from a region that holds them to replicas in other regions, at the same offsets,
// and verifies that the copies are equal.
//
// A Link pulls one log into one replica. It runs in the replica's region and drives the protocol: it reads its position
// from the replica, requests the next offset from a holder, and grants credit for the bytes in flight. Sources serves
// links at the holder and keeps no state between sessions. A Sealer runs at the origin and writes the digest of each
// complete block, against which links verify their replicas. docs/design/replication.md is the introduction.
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
// one heartbeat old. An idle link may rest, which makes its heartbeats up to ten times less frequent (rest.go).
//
// # Messages
//
// The table gives the kind of each message, its sender, and its size in bytes. A message consists of its kind, its body
// and a CRC-32C. The first three kinds have JSON bodies, so that later versions can add fields. codec.go has the
// encoding.
//
//	 1  Hello      sink    the log, the next offset, the replica's state  about 400
//	 2  Welcome    source  first offset, compression, epochs              about 300
//	 3  Refusal    source  a Cause and its reason                         about 150
//	 4  Frame      source  consecutive entries, compressed                38 + payload
//	 5  SealNote   source  the digest of a block                          45 + 8 per hole
//	 6  Beat       source  where the log ends, and how much was sent      69
//	 7  Credit     sink    how much may be sent, where the replica ends   29
//	 8  Bye        both    a Cause                                        13 + cause
//	 9  Hole       source  a range without entries, and the reason        38
//	10  Deletion   source  entries that an operator has deleted           49 + 24 per entry + reason
//	11  StreamEnd  source  the live stream has ended                      13
//	12  resize     sink    a new frame size                               29
//	13  receipt    sink    how much has arrived                           21
//	14  relayed    sink    the end of a replica that pulls from the sink  23 + region
//	15  Beat       source  the same as 6, while the link rests            69
//	16  wake       sink    the link must stop resting                     13
//
// Frames, holes and deletions share one sequence, and a Beat carries their count, so the loss of even the last one is
// detected. Credit is cumulative, so the next message replaces a lost one. Both sides must support the same protocol
// version, and ignore unknown JSON fields. Numbers and names must never be reused.
//
// # Frames and compression
//
// A source without a backlog waits 0.5 ms per collected entry after its previous frame, and at most 3 ms. Below 2,000
// entries per second an entry therefore leaves at once, and above that rate entries share the fixed cost of a frame.
// Such frames form a live stream (stream.go), which has a window of 128 KiB. With 1, 3, 14 and 350 entries per frame, a
// real event takes 147, 108, 82 and 65 bytes, and NATS adds about 40 bytes per frame. This command measures that:
//
//	GEOMQ_EVENTS=events.json.gz go test -run SmallInLiveStream -v ./mirror
//
// A live stream takes about 1 MiB at the source and 0.6 MiB at the sink, and ends after 5 s without entries. A process
// sends at most 32, and its further links send standalone frames until one ends.
//
// After 8 consecutive full frames the link has a backlog, and changes to a stream with a large window, which takes
// about 3 MiB at the sink. The source compresses strongly only while it waits for credit and producers are not busy, so
// the first 16 MiB of a backlog always use the fast level. A process has at most 8 strong encoders of about 10 MiB, and
// 16 fast ones of about 5 MiB. Package shapes compares the levels.
//
// With Tuning.Adaptive, a source sends the log's stored chunks instead, while its path has room (chunks.go, path_gauge.go).
// It still verifies their entries, and so does the sink, whose replica can then store the same bytes. A chunk with holes, or with
// deleted or trimmed entries, travels as entries. A source of 0.5.0 uses S2 in that situation.
//
// # Credit and admission
//
// Unless its credit was set explicitly, a link on a long path may grow to three times its credit, from 16 to 48 MiB.
// All links of a node share a pool of 128 MiB for that. A larger fixed credit would let hundreds of links hold
// gigabytes when a disk is slow. A push consumer at the source would be faster in a microbenchmark, but the server
// would control the rate and disconnect a slow reader.
//
// Admission starts with 8 handshakes at a time per holder, and the timeout of a handshake starts when it is admitted.
// On a long path, 300 links therefore take up to seven times as long to open as one. Control logs and recovery never
// wait.
//
// # Seals
//
// An entry's digest is the first 128 bits of the SHA-256 of its offset, time, subject, headers and body. The hash is
// cryptographic because the digest also decides whether a resent entry is the stored one. With blocks of 1,024 offsets,
// seals are small and one more request finds the entry that differs. A running hash over the whole log would not locate
// a difference, and would have to be recomputed after a crash or a trim. The newest entries, up to 1,023, have no seal
// yet.
//
// In a seal, an offset between two epochs counts as zero, and a deleted entry with the digest in its record. An offset
// that is missing without a reason stops the Sealer, because a seal would make the corruption permanent.
//
// # Lag
//
// Once a second, a node asks each origin where its logs end. The lag is the time, on the node's own clock, since the
// origin last ended where the replica ends now. It is never too small, and at most one second plus one round trip too
// large.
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
