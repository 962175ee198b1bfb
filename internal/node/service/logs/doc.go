// Package logs gives a node's features access to the region's logs: the broker's copies (Store, Stored), the records
// stored beside them (Records), and the reason for each offset that has no entry.
//
//	held, err := store.Lookup(ctx, id)
//	for e, err := range logs.Entries(ctx, held, geo.Range{First: 1, Last: 100}) { … }
//
// It also declares the interfaces that many features depend on, such as Set, Recorder and Settings, and serves the NATS
// requests that clients address to geomq itself (ServeRequests). [RemovalOf] decodes the control record of a deletion,
// a purge or a loss.
//
// # Leadership
//
// A log has one writer at a time, which depends on the region's topology. A single broker writes all logs
// (StandaloneRole). In a cluster, a log's leader writes it (ClusterRole). Among standalone brokers, the
// elected master writes all logs. Features ask the [Role], and are independent of the topology.
//
// The Role's answers may be briefly stale: two nodes can both act as the writer for a second, and the log's fence and
// expected offset then let only one succeed.
//
// # Gates
//
// A Gate tracks the reasons for which publishing to a region's logs is blocked.
//
//	region := logs.NewGate()
//	log := region.Log()
//	region.Close(logs.GateDisk, "the disk is full")
//	log.Why() // the disk is full
//	region.Open(logs.GateDisk)
//
// Each component closes and opens the gate for its own reason, independently of the others. Publishing resumes when no
// reason remains. The goroutine that fences logs waits on Changed.
//
// A Gate is not persisted: after a restart, components close it again before logs are opened.
//
// # Deletions
//
// A DeletionJournal records which entries of a log were deleted on purpose, so that no holder mistakes the holes for
// data loss.
//
// The deletions of a log are numbered from 1 without gaps, even across crashes: Record accepts only the next number,
// and Drop removes the last one first. A recorded deletion may not have been executed yet. The caller executes it
// afterwards, or during the next recovery.
//
// An origin that may have lost deletion records is marked as unverified until every other region has reported its
// deletions. The marker is stored with the deletions. The set of regions that have reported is not, so all are queried
// again after a crash.
//
// After such a loss, the origin could skip some numbers instead of waiting for all regions. Two holders could then each
// have a deletion that the other is missing, and one number would no longer describe the state of a replica.
//
// A power failure can bring deleted entries back to a replica. Each link session therefore first compares the number of
// entries with the records, and removes such entries again. One resurrected entry and one missing entry can mask each
// other until the next session.
//
// Records expire from the front, at least 256 at a time, once retention has passed their blocks (deletions_expiry.go).
// The origin expires them when it trims its seals. A replica does so when it follows the origin's first offset.
// A record that names a late block holds back the records after it. One
// record stays to represent the expired ones, so the last number never changes. A holder that is missing expired
// records trims its copy through the block of that record.
//
// # Starting now
//
// A consumer that starts "now" cannot start at the end of a replica, which may be missing any number of older messages.
// Now therefore asks every origin for its end, and returns a geo.Moment. That has an exact offset for each CommitLog
// whose origin answered, and a time for all others, including those that do not exist yet. These alternatives were
// rejected:
//
//   - With timestamps alone, clock skew would matter even while all regions are up.
//   - If the request waited for the replica or failed, no application could start while a region is down or a link is
//     paused.
//   - The end of the origin's log at its return is too late, because a partitioned origin accepts messages meanwhile.
//
// # Concurrency and failure
//
// The package is safe for concurrent use. No state of a log is cached: each call queries the broker, so a Stored remains
// valid when its log's leader changes. Broker errors are translated to those that links act on, such as
// mirror.ErrNoLog.
//
// Several nodes may share a DeletionStore.
package logs
