// Package ledger stores orphaned entries: those that were acknowledged but are no longer in their log, such as a tail
// that an origin lost in a crash after a replica received it, or writes accepted by a stale master. They cannot return
// to their offsets, so package logadmin republishes them.
//
// Each region has its own ledger, and so has each node of a master and its slaves. It is not replicated to other regions.
// An entry is flushed to the ledger before it leaves its log.
//
// # Guarantees
//
// Once Put or PutAll returns, an entry is kept byte for byte until Forget removes it. Storing the same entry again has
// no effect, even with a different reason, unless it had returned to its own position. Two different entries at one position are
// both kept, and the second ID gets a digest suffix. A corrupt record is reported and never returned.
//
// A record is open until a mark closes it. The ledger does not publish. The caller uses Record.Key as the message id, so
// that duplicates are detected, and then calls MarkAll.
//
// A Ledger is stateless and is safe for concurrent use if its Store is. Store errors are wrapped once, and every call
// can be retried. The tests have an in-memory Store.
package ledger
