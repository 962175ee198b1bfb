// Package holders selects the region from which a link pulls a log.
//
// The origin is preferred. Any other region with a replica, called a relay here, can serve the same offsets while the
// origin is unavailable. A Chooser takes the holders' replies to status queries and the progress of the current
// session, and decides when to query, open a session, or end the current one.
//
// # Rules
//
//   - The link pulls from the origin while it is healthy. The origin is tried immediately at startup and after each
//     failure, in parallel with the queries.
//   - If it does not respond within Grace and its round trip, the link fails over to a relay that is ready, does not lag the replica, has
//     an epoch table that extends the replica's, and still has the next offset. The relay with the highest offset wins;
//     among those within Slack of it, the one with the lowest latency.
//   - The link leaves the current holder if it receives nothing for Config.IdleTimeout, or no entries for StallTimeout
//     although some holder has more. It also leaves a relay if another is MaxLagEntries ahead, or if it takes longer
//     than MaxLagDuration to reach another's offset. It only switches to a holder that is known to be better.
//   - The link fails back from a relay once the origin has answered two consecutive queries, QueryInterval apart. If
//     the origin fails again within StablePeriod, the hold-down time doubles: 1 s, 2 s, 4 s, up to MaxHoldDown. A
//     flapping path therefore does not interrupt the link at every flap. If only the origin has more entries, or it has
//     started an epoch, the link fails back immediately, since there is no transfer to interrupt.
//   - A link whose path is too slow to catch up tries a holder that is ahead, and keeps the faster of the two (slow.go).
//   - With six or more holders, relays are queried proportionally less often, though within ReplyTTL, and not after
//     every further attempt on the origin.
//   - A link that adopts a holder's new epochs continues with that holder.
//   - A relay that contradicts the replica or is missing the next offset is avoided for AvoidPeriod. A contradiction by
//     the origin halts the link. Offsets that only the origin is missing are first requested from the relays. A link
//     also halts if every holder contradicts it, and then rechecks every HaltInterval.
//
// # Alternatives
//
// A configured tree or ring of regions would have to be changed during a failure. Pulling from several holders at once
// would double the traffic to save seconds. Gossip shows which nodes are alive, but not where their copies end, so the
// link asks the holders itself.
//
// The cost of relaying is that during a partition entries may cross the same ocean twice, and the status may not know
// where the origin's log ends.
//
// # Concurrency and failure
//
// A Chooser is a pure state machine without clock or I/O, used by one goroutine. The caller answers each Query with one
// Reply or Unreachable per holder, and each Pull and Leave with one Ended, in any order and at any time. A reply is
// valid for ReplyTTL.
//
// # Testing
//
// scenario_test.go has scenario tests. model_test.go simulates regions that crash, stall and flap at random, and checks
// the rules above against the simulation's state.
package holders
