// Package appending writes CommitLog replicas and fenced origins.
//
//	a, err := appending.Open(ctx, log, appending.Config{Last: end})
//	err = a.Append(ctx, entries, false) // stored at the offsets after end
//	err = a.Skip(ctx, through) // leaves offsets empty
//	err = a.Settle(ctx) // waits until everything is applied
//
// A log accepts only its next offset. If an Appender fails, some entries may have been written, but there are no gaps
// or duplicates: query the log's last offset and open a new Appender. An Appender blocks while its window is full, and
// buffers no more than that.
//
// An Appender is safe for concurrent use. Calls of OnApplied are serialized and must not block.
package appending
