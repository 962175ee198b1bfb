// Package vote elects, among intermittently connected peers, the one that may act alone on a target: be the master of a
// log's queues, declare a region down, or own a topic's traffic. Each peer runs a pure state machine per target, and
// the peers communicate through records in their control logs.
//
// # Terms
//
// A peer (PeerID) has its own control log. Voters are the configured regions and witnesses. Holders store the target's
// logs. A candidate wants the target, and need not be a voter. A term is a pair of number and candidate. One
// Machine plays all of these roles.
//
// # Guarantees
//
//   - At most one candidate wins a term number. It needs durable votes from more than half of all configured voters.
//   - A voter votes once per target and number, even across crashes. Its vote is on disk before anyone can count it,
//     and each vote is for a higher number than the last.
//   - At any instant, at most one peer may serve a target that has leases, meaning that it has an unexpired Extend on
//     its own clock. This holds despite lost, delayed, duplicated or reordered messages and paused processes, provided
//     that no clock drifts by more than lease.Options.Drift.
//   - A holder keeps a durable promise across crashes: its logs accept entries only from holders that have the promised
//     epoch or a later one.
//   - No offset is used in two epochs, whatever data is lost; see Offsets.
//   - If a majority of voters and a claiming holder are connected, the claim is served within a few multiples of
//     ElectionTimeout and lease.Options.Wait.
//
// There is no protection against Byzantine peers, or peers that lose durable records (see Config.Abstain). A target
// without leases may briefly have two owners: the highest term wins, and every action on a decision carries its term.
//
// # Safety argument
//
// The letters name conditions in the code.
//
// 1. A candidate writes a claim with a term (n, c) and an epoch number F, both above all that it knows.
//
// 2. A voter votes for it if (a) n is above the number of its last vote, (b) F is above the epoch of its last vote and
// all epochs known to be opened, (c) the claim has the same voter configuration, and (d) all its grants to others have
// expired. The vote is binding (no grants, no other vote) from when its write starts, and counts once it is on disk.
// There is therefore one vote per number, even across a crash. A claim that is already open may have opened F itself.
// Such a late vote elects nobody, and only lets the voter grant the lease.
//
// 3. The candidate is elected once it has read votes for its term from a majority. Any two majorities share a voter,
// which votes once per number, so each number has one winner. The candidate records its election, and only then do
// holders act.
//
// 4. Each holder that reads this freezes its logs: it rejects entries from tables that end before F, and records where
// its logs end. This is its promise. The candidate waits for itself and, for at most ElectionTimeout, for every recently seen
// holder.
//
// 5. The promises determine the most advanced tail (by epoch, then offset) and the start of the new epoch. The
// candidate fetches the tail, and records that it is open, with its tables.
//
// 6. It serves once a majority of voters has granted the lease. A voter grants only to the term of its last durable
// vote. Package lease defines how both sides count the time.
//
// 7. Suppose c serves under n, and c' is elected under n' > n. Some voter v granted to n and voted for n'. It did not
// grant to n after that vote (6), and voted only after its grants had expired (2d). So v's grant to c ended before c'
// was elected, and c stopped before c' could serve. If v crashed in between, it remembers the vote, and assumes that it
// granted just before it started.
//
// 8. F increases with each elected term, because the shared voter requires it (2b). Epochs are therefore ordered like
// terms, and a promise for F excludes all earlier terms.
//
// # Offsets
//
// A failed master may have used offsets that no surviving peer has seen. A lease therefore covers offsets as well as
// time. A request names each log's epochs and the last offset that the master will use, a few seconds of traffic ahead,
// and a voter grants it once these are on disk in its vote. The next winner reads votes from a majority, so at least
// one contains them. An epoch is recorded in a log only after the first grant, so every epoch in any table is known to
// a majority and cannot be contradicted later.
//
// The next epoch starts after these offsets and every promised end, plus a margin. Its table includes the epochs of
// which no reachable holder has an entry, so that a returning holder can find out where they ended and move the excess
// to the ledger.
//
// # Reconfiguration
//
// Each version of the voters differs from its predecessor by one voter. Majorities of consecutive versions then
// intersect, because floor(m/2)+1 + floor((m+1)/2)+1 exceeds m+1. Majorities two versions apart may not. A voter
// therefore adopts version v+1 only when (a) a majority of the members of v−1 votes under v, which ends all decisions
// under v−1 and means that it has read all their votes, and (b) it has since waited for the leases under v−1 to
// expire. A claim or lease under v is valid only once (a) holds for v.
//
// A single vote under v+1 thus proves (a) and (b), and that no version before v can decide anything. A peer that reads
// such a vote from a fellow member adopts it at once, however many versions it missed. It has not read the intervening
// votes, so the vote carries the highest number that may have won (Passed) and the epochs and offsets that may have
// been used, and the peer honours them.
//
// Only one change may be in progress. If two operators propose different configurations with the same version, at most
// one gets a majority. If neither can, all members adopt the first in sort order once every member has shown its
// choice. Condition (a) therefore counts only votes under v itself, since later ones may descend from its competitor.
//
// # Without a majority
//
// Nothing is decided, and Status reports that an operator is needed. An Override, which is part of the claim's record,
// names voters to exclude; the votes and grants of all others are then required. If the excluded voters are not a
// majority, this is as safe as a majority, since any majority contains one of the others. With two voters, either may
// exclude the other, which fences itself when its lease expires, but they must not exclude each other at the same time.
// If the excluded voters are a majority, the operator must confirm that they are stopped, and safety depends on that.
// Once a majority is reachable again, the target is claimed again without the override.
//
// # Usage
//
// The caller passes events to Step with a reading of lease.BootClock, and executes the actions in order. Records go to the
// local control log, which is fsynced and compacted by Record.Key. Lease requests, grants and heartbeats are sent directly over
// links, and may be lost. A master serves from Extend until Fence. The caller decides who claims and when; a claim
// on a target with a healthy master just waits.
//
// A voter votes only for recently seen candidates, and gives its candidate ElectionTimeout to win. This prevents duelling
// candidates, and is not needed for safety.
//
// # Concurrency, failure and memory
//
// A Machine uses no clock, does no I/O, and is not safe for concurrent use. It never fails: invalid input is ignored.
// It keeps three records per voter or holder, and the positions of up to MaxLogs logs. A step takes about linear time in
// their number.
//
// # Testing
//
// world_test.go simulates disks, crashes, networks and worst-case clocks. A crash is a new Machine created from the
// records on disk.
//
// # References
//
// L. Lamport, The Part-Time Parliament (1998) and Paxos Made Simple (2001), for votes, majorities, and what a winner
// must learn from them. D. Ongaro and J. Ousterhout, In Search of an Understandable Consensus Algorithm (2014), and D.
// Ongaro's thesis (2014, sections 4.1 and 6.4) with his correction of 2015, for terms, log comparison, single-voter
// changes and leases. B. Oki and B. Liskov, Viewstamped Replication (1988), for log ends promised at a view change. See
// also package lease.
package vote
