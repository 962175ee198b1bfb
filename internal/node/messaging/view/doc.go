// Package view merges all origins' CommitLogs of a log into one deduplicated stream, NAME@all, for clients that are
// unaware of regions.
//
// # Guarantees
//
// Each entry of the view carries a Vector with the merge position in every CommitLog, including the entry itself.
// Merging resumes from the last entry's vector, so a crash neither skips nor duplicates an entry. Like a replica, the
// view is written with an expected offset for each write, which rejects a second or stale builder.
//
// The order within a CommitLog is preserved, except for entries that were lost and written again. The order between CommitLogs is
// undefined, and differs between regions.
//
// The Vector is in the header Merged. It has the source of the entry, followed by the positions in the other logs:
//
//	Merged: ORDERS@us-east=1:17 ORDERS@eu-west=1:20
//
// Messages that are deleted from the logs leave the view within seconds, but messages that move to a ledger stay in it.
//
// # Failure
//
// A power failure may remove any of the view's newest entries. Merging then restarts from a position that is known to
// be synced, skips the entries that survived, and writes the missing ones after a gap of a million offsets, so that no
// offset that a reader has seen is reused. A lost view is rebuilt from the logs. If the checkpoint file is lost or too
// new, the builder rereads the logs' keys.
//
// At a log's entry that is missing or corrupt, merging of that log waits for the repair or the recorded loss.
//
// Entries that the view's own files have lost are appended again from the logs, after a gap of a million offsets. Consumers wait
// at the hole until it is then recorded as an accepted gap. The entries arrive out of
// order, and twice at a consumer that had read them. Pruning and skipping leave no record, so their holes are recognized by their length
// and by the vectors on their sides. A repair reads the view up to twice. Merging pauses meanwhile, and pruning waits until it has
// succeeded. In a cluster, the brokers first repair their copies from each other.
//
// Before a log is read, it is compared with the last entry that was merged from it. If it has another history, it is not
// merged and that is reported, until an operator rebuilds the view. The other logs continue.
//
// # Costs and alternatives
//
// The vector takes 25 to 30 bytes per CommitLog in each entry, and lets a binary search find an entry that was deleted
// from a log. The view is a second copy on disk. After a power failure,
// readers may receive the rewritten entries twice. These alternatives were rejected:
//
//   - JetStream's sources keep duplicates, and do not record the positions in the other logs.
//   - If the position were in a file or bucket, a crash between the two writes would skip or duplicate an entry.
//   - If only every hundredth entry had the position, the entries in between would look new after a crash, because the
//     merge order is recorded nowhere else.
//   - One view for all regions would have a single writer, whose failure would block all readers.
//
// # Concurrency
//
// One goroutine merges, and one per CommitLog reads. Run has one caller.
package view
