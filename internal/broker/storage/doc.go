// Package storage reads and writes the entries, seals and journals of CommitLogs in an embedded server. Except on a
// Reader or an Appender, a failed call can be retried.
//
// # Reading
//
// A [Reader] returns entries in offset order and in canonical form, from origins and replicas, as soon as they are
// stored. It buffers at most its window, regardless of lag. It does not reconnect: if it loses its connection, consumer
// or ordering, the caller opens a new one after the last entry received. A [Replay] reads the server's store directly
// while it is far behind.
//
// # Appending
//
// An [Appender] writes a replica or a fenced origin, which accepts only its next offset. If it fails, some entries may
// have been written, but there are no gaps or duplicates: query the last offset and open a new Appender. It blocks
// while its window is full, and is safe for concurrent use. Calls of OnApplied are serialized and must not block.
//
// It writes at a subject derived from the deployment's secret. [Ingest.TakeOver] gives a replica a unique subject, so
// that entries still in flight from an earlier Appender cannot be stored.
//
// # Fencing
//
// A [Fencer] blocks an origin's producers by changing its stream's configuration, and returns the exact last offset.
// Each step is durable when its call returns.
//
// # Holes
//
// [Holes] creates and finds offsets without an entry. A filler is a placeholder message that consumes an offset and is
// then purged. A crash may leave some behind, so call RemoveFillers when opening a log.
//
// # Seals
//
// [Seals] are stored in a separate stream, which is recreated if it is missing. Blocks are sealed in ascending order,
// and storing a different seal for a block returns ErrSealed. Seals are removed with their blocks.
//
// # Journals
//
// A [Journal] is a stream of geomq's own records, with at most one record per key. Clients can read it but not write
// it. Put is idempotent: the same data returns the existing sequence, and different data returns ErrKeyExists. Append
// is conditional on the last sequence, and returns a *jsapi.FencedError after a concurrent write. With
// JournalConfig.Flush, a write returns only when it is on this server's disk. After an error the record may or may not
// exist.
package storage
