// Package master elects the node that writes a region's logs when each node has a standalone broker (broker.nodes).
//
//	m, err := master.New(master.Deps{…})
//	m.Open()            // once the node knows its logs
//	go m.Elect(ctx)     // takes part in elections
//	go m.Work(ctx, log) // for each of the region's own logs
//	m.Run(ctx)          // performs the node's role until ctx is cancelled
//
// A node is either master or slave. The master opens the region's logs like any origin. A slave replicates them into
// fenced origins, so promotion changes nothing on disk. An Election decides who holds the lease, and the Member
// acts on it.
//
// # Election protocol
//
// An Election drives package vote: it persists a voter's records, exchanges messages with the other voters, and
// reports decisions to the Member.
//
// Every voter polls every other voter several times a second, and immediately after a change. Requests and replies have
// the same form: all of the voter's records for the target, lease requests and grants. The next message replaces a lost
// one. A witness, which holds no logs, needs no configuration, because the requests carry it.
//
// # Many logs
//
// Records and lease requests have a position for each log. Up to the limit of release 0.5.0, which is 64 positions, every
// message carries them all. A larger state is replicated by deltas instead (transfer), so the traffic depends on the logs
// that need offsets, and not on the idle ones. Each extension of the reservations still rewrites a voter's file.
//
// A voter of 0.5.0 rejects a large state, and the state never shrinks. So no log is added beyond that limit until all voters
// have announced a later release. A node that starts with a larger configuration claims once a majority has, and the
// others are excluded until they are upgraded.
//
// # Guarantees
//
//   - A master whose lease may have expired blocks producers immediately, on whichever goroutine notices first.
//     Everything else happens in Run, which ends one role before it starts the next.
//   - Each term writes its own epochs, and a majority of the voters reserves offsets ahead of it (term, minReserve).
//     The next master starts after them, so no offset is used twice.
//   - A master whose disk is stalled resigns, and discards the publishes that it has not begun to store.
//   - A node whose file omits a log leaves the role to a running node that has that log and all of its own (deferToMoreLogs).
//   - A slave rejects entries from masters that it has promised not to follow (replicas).
//   - A change of a log's queues takes effect once a majority of the voters has stored it (notes).
//
// The guarantees of package vote depend on two rules that this package enforces: a record is on disk before it is sent,
// and a voter that has lost its records does not vote. A node with an empty disk cannot tell whether it is new or has
// lost its promises. It therefore abstains until every other voter has sent all its records, and never votes in a term
// in which it might have voted before. This also applies to the first start: the first master is elected once all
// voters have been in contact.
//
// # Reserved offsets
//
// A master may fail together with its slaves, so that no survivor knows how far it has written. The lease therefore
// also reserves offsets: the master tells the voters how far it may write, and its successor starts after that. The
// reservation is 50,000 offsets, or 4 s at the log's peak rate. Each change of master skips the old master's
// reservation plus 10,000 offsets. Estimating the used offsets from the elapsed time would be wrong whenever the
// configured peak rate is.
//
// The broker asks Reserved before each write. If a master is cut off during a burst and uses up its reservation, further
// messages wait for up to 2 s, and are not stored unless the reservation grows meanwhile.
//
// # Leases
//
// The lease lasts 2 s, and no master is elected before the last lease has ended. A renewal is retried after 500 ms, but
// a late grant still counts, so slow replies do not end a term. Messages that a deposed master acknowledges move to its
// ledger, from which the new master republishes them. The latest decisions about other regions may be lost with a master.
//
// # Slaves
//
// Every node replicates the logs of other regions itself, but only the master answers for the region.
//
// A slave refuses readers unless the log has slave_reads. An unaware client would get stale data, and would lose its
// consumers when a gateway moves it to the master. The refusal is an API error, because changing permissions needs a
// server reload and gives the client no reason. A second stream for readers would need twice the disk, and a gateway
// port for readers would be right for only some logs.
//
// A client reads from a slave by connecting to it directly. The metadata of the stream then has the keys
// geomq.served_by and geomq.behind. A slave normally lags by milliseconds, and stalls if it is partitioned from its master.
//
// # Confirmed logs
//
// A slave may lack entries that another region has confirmed. A new master therefore waits for those regions like an
// origin with a new disk, while its term begins with the other logs. It need not wait if it has written the last epoch
// itself, or has reached the end that its predecessor announced in a handover.
//
// Only the master confirms the messages of other regions. Before it stops, it names its successor, which confirms from
// then on, so that the election causes no gap.
//
// # Double write
//
// With mode sync, the master's acknowledgements wait for its only slave (package confirmations). The voters' note says for which logs
// that is in force, and names the slave's process. Each term begins with a note that does not, so a master is alone until it has
// recorded otherwise. It stores such a note at a majority again before it stops waiting.
//
// A successor reads the votes of a majority, and so has the last note that took effect, or a later one. If that names its own process,
// and its copy has not been damaged since, the copy has every acknowledged message. The log then opens without a report of a possible
// loss, and without waiting for the regions that confirm it. A node that has restarted, or is promoted by an override, has no such proof.
//
// # Alternatives
//
//   - Raft between all voters would need a log and a leader across oceans for a rare decision.
//   - Leases in the control log would make every voter write to disk each second.
//   - If voters could vote before a granted lease ends, any candidate could depose a healthy master.
//   - If the copies were frozen during the vote, a candidate that never wins would freeze them needlessly.
//   - If a slave kept ordinary replicas, rewriting a large one into an origin would take hours.
//   - With an election per log, a region would have several masters. Gateways could not choose between them, and each
//     message would have to be routed as in a cluster.
//   - If each master were a region, one key could reach several logs, and the machines would count as independent
//     failure domains.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. An Election delivers its actions in order and under a lock, so their handler
// must return quickly. While records cannot be written, nothing is decided and leases expire. After a crash, a node
// starts as a slave.
package master
