// Package deletions records which entries of a log were deleted on purpose, so that no holder mistakes the holes for
// data loss.
//
// # Guarantees
//
// The deletions of a log are numbered from 1 without gaps, even across crashes: Record accepts only the next number,
// and Drop removes the last one first. A recorded deletion may not have been executed yet. The caller executes it
// afterwards, or during the next recovery.
//
// An origin that may have lost deletion records is marked as unverified until every other region has reported its
// deletions. The marker is stored with the deletions. The set of regions that have reported is not, so all are queried
// again after a crash.
//
// # Concurrency
//
// A Journal is safe for concurrent use. Several nodes may share a store.
//
// # Testing
//
// Store has three methods, which the tests implement in memory.
package deletions
