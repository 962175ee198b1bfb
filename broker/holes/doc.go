// Package holes creates and finds the offsets of a CommitLog that have no entry.
//
//	err := l.DeleteEntries(ctx, offsets) // the offsets are not reused
//	missing, err := l.Missing(ctx, r)
//	err = l.RemoveFillers(ctx)
//
// A filler is a placeholder message that is written to consume an offset and then purged. A crash may leave some
// behind, so call RemoveFillers when opening a log. All calls are idempotent.
package holes
