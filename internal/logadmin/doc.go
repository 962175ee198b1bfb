// Package entries implements operations on individual entries of a region's own logs: delete, purge, show, and
// republishing from the ledger.
//
//	s := logadmin.New(logadmin.Deps{…})
//	outcome, err := s.Delete(ctx, op, report)
//	ledger := logadmin.Ledger{Service: s}
//	go ledger.RunRetention(ctx)
//
// # Guarantees
//
//   - A deletion is recorded with the digests of its entries before any is removed, so that every holder learns why
//     they are missing. The next operation or recovery finishes an interrupted deletion.
//   - A deletion is numbered only after every other region has reported the deletions that it knows.
//   - A republished entry keeps its idempotency key. Entries that their producers have already resent are skipped.
//
// A Service is safe for concurrent use. Deletions from one log are serialised.
//
// Package retired manages logs that are on a region's disks but not in its configuration, and implements the operations
// that retire logs.
//
//	rule := logadmin.RetirementRule{Region: region, Named: logNamed}
//	topics, err := rule.Topics(dir, taken) // blocked when the broker starts
//	m := logadmin.NewRetiredLogs(logadmin.RetiredDeps{Rule: rule, Shut: topics, …})
//	go m.Run(ctx)
//
// A retired log accepts no messages and is not replicated. It remains readable, and follows its origin's deletions,
// until an operator removes it. If it is configured again, it is opened like any other log and continues where it
// ended. Its checkpoint is kept, so that no offset is reused.
//
// A node's configuration may be older than that of its region's other nodes, so it never closes a log that one of them
// has configured.
package logadmin
