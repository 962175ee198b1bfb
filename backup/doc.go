// Package backup creates, verifies and prunes incremental backups of a region.
//
//	b, err := backup.Make(ctx, backup.Config{Source: source, Store: store, Keep: 7})
//	all, err := backup.List(ctx, store)
//	report, err := backup.Check(ctx, store, b)
//
// Package internal/tool/restoring restores a region from a backup.
//
// # Store layout
//
//	backups/ID         the Index of one backup, written last
//	data/ID/NUMBER     a segment: messages of one stream, in internal/feature/export format
//	running/ID/NUMBER  segment metadata of a running or interrupted backup
//
// # Guarantees
//
//   - A backup exists only once its Index is written, and does not depend on other indexes. Backups share unchanged
//     segments; a segment is deleted with the last backup that references it.
//   - A segment is reused only if the node still has its last message, or knows that it was deleted.
//   - After an interrupted backup, the next one reuses the segments already written.
//   - Several regions and deployments may back up to one address concurrently.
//   - A restore does not bring back deleted messages, although older segments may still contain them.
//
// # Failure
//
// A failed backup leaves existing backups unchanged. A backup fails if one of its segments is deleted or archived while
// it runs. If Check may write to the store, it marks the corrupt segments that it finds, and the next backup writes their
// messages again.
//
// # Archived objects
//
// A segment that has moved to a storage class such as GLACIER or DEEP_ARCHIVE, or to an archive tier of
// Intelligent-Tiering, is not reused. Classes that can be read at once, such as GLACIER_IR, make no difference. Pruning
// removes nothing while an Index is archived, because it cannot know which segments are in use.
package backup
