// Package backup keeps what a region has in a store, and proves it.
//
//	b, err := backup.Make(ctx, backup.Config{Source: source, Store: store, Keep: 7})
//	all, err := backup.List(ctx, store)
//	report, err := backup.Check(ctx, store, b)
//
// Package backup/restoring makes a region of it.
//
// # What is in a store
//
//	backups/ID        an Index: everything about one backup, written last
//	data/ID/NUMBER    segments: messages of one stream, as mirror/frames writes them
//	running/ID/NUMBER segments of a backup that has yet to end, or was killed
//
// # Guarantees
//
//   - A backup without an Index is none. One with an Index needs no other: what has not changed since an earlier
//     one stands in both, and goes with the last that names it.
//   - A segment is believed again only if the node still has its last message, or knows that it is gone.
//   - One that was killed loses nothing: the next one goes on with what it had written.
//   - Several may be made at once, by several regions and deployments, at one address.
//   - What was deleted in the region doesn't come back by a restore, though older segments may still hold it.
//
// # Failure
//
// Any error leaves the backups that are there as they were.
package backup
