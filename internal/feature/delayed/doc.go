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
//   - peers.go has the requests between regions, which do not depend on links.
//   - retention.go trims the log.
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
