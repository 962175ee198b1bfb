// Package delayed delivers delayed messages and transactions.
//
//	s := delayed.New(delayed.Deps{…})
//	go s.Work(ctx, log) // for this region's log of pending messages, while this node leads it
//
// It drives the state machine of package machine, whose documentation states the protocol:
//
//   - worker.go reads the logs of all regions into the machine.
//   - serve.go validates and stores clients' messages, and decide.go handles their commits and drops.
//   - sender.go and send.go publish due messages, after takeover.go has caught up with the other regions.
//   - copies.go holds back the messages of which another region publishes a copy.
//   - peers.go has the requests between regions, which do not depend on links.
//   - retention.go trims the log.
//
// # Delivery
//
// A log SHOP with the option later has a second log, SHOP-LATER, for its pending messages, commits, drops and outcomes.
// Only the regions of SHOP hold it. The region that delivers a message appends an intent there, publishes into its SHOP
// under the producer's ID, and records the outcome. A message with an open intent may have been published, so it is
// retried and cannot be dropped.
//
// After a start, a stall or a takeover, a region first replicates the most complete reachable copy of every SHOP-LATER,
// however long that takes. It then searches SHOP for messages that were published but not recorded. They closely follow
// the last intent, so the search is short.
//
// No log gets a message twice. But a region that is partitioned, or is killed before it records a publish, may deliver
// the same message as its failover region. A lease or a quorum for each delivery would prevent that, but a partitioned
// region would stop delivering, and every commit would wait for another region. JetStream's schedules are not used
// because they do not fire in replicas, and leave holes that no record explains.
//
// # Validation
//
// The node that leads SHOP-LATER checks the headers of a request, and refuses a bad one in the format of JetStream's
// errors. That costs one more hop in the broker. If the stream took the messages directly, a mistake would show only at
// the due time. Commits and drops use the subject of the message, so they need the permission to publish to its topic.
//
// A message cannot have a header named Commit or Drop, and Deliver-Check-After cannot exceed the option later. A commit
// or drop of an unknown message is answered with 404. Within the duplicate window, the ID of a dropped message is
// refused with 409. A log that is retired or being migrated refuses new messages with 503, and holds the pending ones,
// which can still be dropped.
//
// # Times and outcomes
//
// Deliver-After is converted to a time with the clock of the region that stores the message. Messages with the same due
// time are delivered in publishing order, except one that waits for a copy. The status and the metrics count a purged
// message until it is due.
//
// If a drop is answered with 504, the reachable regions honour it anyway. A transaction whose checks are not answered
// becomes a dead letter under dead-letters.LOG.PRODUCER.>.
//
// # Retention
//
// The origin trims entries that are older than later plus the log's max_age, or plus a week if there is none, but never
// past a pending message. The other regions keep their records until the origin has copied the outcomes and no claim is
// open, so their logs grow during an outage. Delivered messages are not deleted one by one, because every deletion is
// an operation that all regions execute.
//
// # Failure
//
// All state is derived from the logs. It is rebuilt after a restart, a change of leader, or the replacement of a log's
// stream. A request whose outcome is unknown is answered with 503 or 504, and may be repeated.
//
// # Concurrency
//
// One goroutine publishes. It is ordered against concurrent drops by the region's log, not by a lock, which also covers
// a former leader that is still running.
package delayed
