// Package entries implements operations on individual entries of a region's own logs: delete, purge, show, and
// republishing from the ledger.
//
//	s := entries.New(entries.Deps{…})
//	outcome, err := s.Delete(ctx, op, report)
//	ledger := entries.Ledger{Service: s}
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
package entries
