// Package ledger stores orphaned entries: those that were acknowledged but are no longer in their log, such as a tail
// that an origin lost in a crash after a replica received it, or writes accepted by a stale master. Their offsets
// cannot be reused, but an operator can inspect and republish them.
//
// # Guarantees
//
// Once Put or PutAll returns, an entry is kept byte for byte until Forget removes it. Storing the same entry again has
// no effect, even with a different reason. Two different entries at one position are both kept, and the second ID gets
// a digest suffix. A corrupt record is reported and never returned.
//
// The ledger does not publish. The caller uses Record.Key as the message id, so that duplicates are detected, and then
// calls MarkRepublished.
//
// A Ledger is stateless and is safe for concurrent use if its Store is. Store errors are wrapped once, and every call
// can be retried. The tests have an in-memory Store.
//
// # Why an operator decides
//
// An orphaned entry cannot return to its offset, and republishing it automatically could duplicate a retry of its
// producer. Each region has its own ledger, which is not replicated. An entry is flushed to the ledger before it leaves
// its log, and is kept for the log's retention.
package ledger
