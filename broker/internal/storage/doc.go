// Package appending writes CommitLog replicas and fenced origins.
//
//	a, err := storage.OpenAppender(ctx, log, storage.AppenderConfig{Last: end})
//	err = a.Append(ctx, entries, false) // stored at the offsets after end
//	err = a.Skip(ctx, through) // leaves offsets empty
//	err = a.Settle(ctx) // waits until everything is applied
//
// A log accepts only its next offset. If an Appender fails, some entries may have been written, but there are no gaps
// or duplicates: query the log's last offset and open a new Appender. An Appender blocks while its window is full, and
// buffers no more than that.
//
// An Appender is safe for concurrent use. Calls of OnApplied are serialized and must not block.
//
// Package fence blocks and unblocks the producers of an origin by changing its stream's configuration.
//
//	l := storage.NewFencer(cfg)
//	end, err := l.Fence(ctx) // only an Appender can write; end is exact
//	err = l.BeginRestore(ctx, through) // entries up to through will be restored
//	err = l.Unfence(ctx, topics)
//
// Each step is durable when its call returns, so the fence and its records survive restarts and crashes. A failed call
// can be repeated.
//
// Package holes creates and finds the offsets of a CommitLog that have no entry.
//
//	err := l.DeleteEntries(ctx, offsets) // the offsets are not reused
//	missing, err := l.Missing(ctx, r)
//	err = l.RemoveFillers(ctx)
//
// A filler is a placeholder message that is written to consume an offset and then purged. A crash may leave some
// behind, so call RemoveFillers when opening a log. All calls are idempotent.
//
// Package ingest provides the subjects at which Appenders write logs, and finds a log's exact end after all messages in
// flight.
//
//	prefix, err := l.Prefix(ctx)
//	end, err := l.ExactEnd(ctx, prefix)
//
// The subjects are derived from the deployment's secret. TakeOver gives a replica a unique subject, so that entries
// still in flight from an earlier Appender cannot be stored.
//
// Package journals stores geomq's internal records, such as deletions and the entries that a log has lost.
//
//	j, err := storage.OpenJournal(ctx, home, storage.JournalConfig{Name: "DELETIONS-ORDERS@us-east", Flush: true})
//	seq, err := j.Put(ctx, "key", data)
//
// A journal is a stream with at most one record per key; the first write wins. Clients can read it but not write it,
// because its ingest subject contains a token.
//
// # Rules
//
// Put is idempotent: the same data returns the existing sequence, and different data returns ErrKeyExists. Append is
// conditional on the journal's last sequence, and returns a *jsapi.FencedError after a concurrent write. With
// Config.Flush, a write returns only when it is on this server's disk.
//
// # Failure
//
// After an error the record may or may not exist, and the call can be repeated.
//
// Package reading reads the entries of a CommitLog in order from an embedded server.
//
//	r, err := storage.OpenReader(ctx, log, from, 4<<20)
//	entries, err := r.Next(ctx)
//
// # Guarantees
//
// Entries are returned in offset order and in canonical form (package entry), for both origins and replicas. Skipped
// offsets have no entry. An idle Reader delivers a new entry as soon as it is stored. A Replay is a Reader that reads
// the server's store directly while it is far behind.
//
// # Flow control and memory
//
// A Reader splits its window into several pull requests and renews them as the caller consumes entries. It buffers at
// most its window, regardless of lag, and reuses its buffers.
//
// # Failure
//
// A Reader does not reconnect. If it loses its connection, consumer or ordering, it fails, and the caller opens a new
// one after the last entry received.
//
// # Testing
//
// A Log needs a JetStream server with one subject mapping; see reader_test.go.
//
// Package seals stores the seals of a CommitLog in a separate stream.
//
//	l := storage.SealsOf(id, api, token, open)
//	err := l.PutSeal(ctx, seal)
//	block, ok, err := l.SealedTo(ctx)
//
// # Rules
//
// A block's seal is immutable: storing a different one returns ErrSealed. Blocks are sealed in ascending order. Seals
// are removed with their blocks, from the front (TrimSeals) or with a lost tail (DropSeals).
//
// # Failure
//
// All calls are idempotent. A missing stream is recreated, for example after a crash between the creation of the log
// and that of its seal stream.
package storage
