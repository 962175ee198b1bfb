// Package backup creates, verifies and prunes incremental backups of a region, and erases messages from them.
//
//	b, err := backup.Make(ctx, backup.Config{Source: source, Store: store, Keep: 7})
//	all, err := backup.List(ctx, store)
//	report, err := backup.Check(ctx, store, b)
//
// Package internal/tool/restoring restores a region from a backup.
//
// # Contents
//
// A backup covers one region, so replicated data is in the backup of each region. It omits ephemeral consumers, and the
// state of a stream migration that is in progress.
//
// It reads the streams through the admin API. A copy of the data directory would be consistent only while the node is
// stopped, JetStream's snapshots are not incremental, and canonical entries do not exist for clients' own streams.
//
// # Store layout
//
//	backups/ID         the Index of one backup, written last
//	data/ID/NUMBER     a segment: messages of one stream, in internal/node/operations/export format
//	running/ID/NUMBER  segment metadata of a running or interrupted backup
//	running/ID/begun   exists while a backup runs, or if it was killed; an erasure has a similar marker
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
// # Incremental backups
//
// Only a power failure or a repair can change the message at a sequence, so a backup reuses the segments of the
// previous one, after it has checked their sizes. A segment is written again if the node has more messages in its range
// than it had, or if a check has found it to contradict a seal. Small segments at the end are merged with new data, so
// that their number stays low. Each backup lists the sequences without a message, and a restore omits them.
//
// The Index has a SHA-256 of each segment. A backup also contains the log's seals and the digests of deleted entries,
// which prove that it matches the origin.
//
// Pruning lists the segments, then checks that no backup is running, and only then reads the indexes. It therefore
// cannot remove a segment of a concurrent backup, whatever the clocks say.
//
// # Erasure
//
// An [Eraser] replaces the segments that have some messages with copies that do not. Each hole in a log gets a provisional deletion
// with the entry's digest, so the block still matches its seal, and a restored region treats it like a purge that was made while its
// origin was down. erase.go has the order of the steps.
//
// # Failure
//
// A failed backup leaves existing backups unchanged. An interrupted download from the node resumes where it stopped. A
// backup fails if one of its segments is deleted or archived while it runs. If Check may write to the store, it marks
// the corrupt segments that it finds, and the next backup writes their messages again.
//
// # Archived objects
//
// A segment that has moved to a storage class such as GLACIER or DEEP_ARCHIVE, or to an archive tier of
// Intelligent-Tiering, is not reused. Classes that can be read at once, such as GLACIER_IR, make no difference. Pruning
// removes nothing while an Index is archived, because it cannot know which segments are in use.
package backup
