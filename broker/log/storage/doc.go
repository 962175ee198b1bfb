// Package storage reads and writes the entries, seals and journals of CommitLogs in an embedded server. Except on a
// Reader or an Appender, a failed call can be retried.
//
// # Reading
//
// A [Reader] returns entries in offset order and in canonical form, from origins and replicas, as soon as they are stored. It reads
// this broker's copy in batches, and is woken by its writes. A follower's copy holds only committed entries, but may lag or be
// corrupt. If it has a hole, or there is no current copy, the Reader requests batches from the leader's [ReadServer] until it has
// reached the log's end. It creates no consumer. After an error, the caller opens a new Reader after the last entry
// received.
//
// Links, repairs and checks find holes by the offsets of the entries, and decide for themselves how to continue. All other readers
// call [Reader.StopAtDamage].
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
// On a standalone broker, an Appender calls the server's function for mirrored messages. In a cluster, it proposes
// entries to the Raft group at the stream's leader. Both paths keep the origin's timestamp, so retention and start
// times behave the same on replicas and origins. A stored timestamp is never earlier than the previous one. If another
// broker leads the stream, the Appender publishes JetStream's fast-ingest batches.
//
// There are other ways to exclude foreign writers, but none works as well. Only JetStream's own mirroring can write to
// a stream without subjects. With an account per replica, a client could not read all origins over one connection.
// Comparing the stream's size with the bytes sent misses an entry of equal length, and fails during retention.
//
// # Fencing
//
// A [Fencer] blocks an origin's producers by changing its stream's configuration, and returns the exact last offset.
// Each step is durable when its call returns.
//
// The stream's info would miss messages in flight. The Fencer therefore sends a message that cannot be stored, and
// takes the last offset from the refusal.
//
// # Holes
//
// [Holes] creates and finds offsets without an entry. A filler is a placeholder message that consumes an offset and is
// then purged. A crash may leave some behind, so call RemoveFillers when opening a log.
//
// JetStream has no API to skip sequences. The stream's leader writes the server's own skip record, one for any number
// of offsets. Any other broker needs fillers, which take some seconds. Marker entries that stay in the log would be
// visible to consumers. Atomic batches of fillers need a stream setting that clients could use too, and a purge up to a sequence
// would remove the entries before the hole. The reason for a hole is recorded separately, because JetStream's deletion
// events can be lost.
//
// # Seals
//
// [Seals] are stored in a separate stream, which is recreated if it is missing. Blocks are sealed in ascending order,
// and storing a different seal for a block returns ErrSealed. Seals are removed with their blocks.
//
// A log with one copy has a dedicated stream on the same broker. The replicated logs of a cluster share one stream,
// because each dedicated one would be another Raft group. A dedicated stream is authoritative while it exists, and package upgrade
// moves its seals to the shared one.
//
// # Journals
//
// A [Journal] is a stream of geomq's own records, with at most one record per key. Clients can read it but not write
// it. Put is idempotent: the same data returns the existing sequence, and different data returns ErrKeyExists. Append
// is conditional on the last sequence, and returns a *jsapi.FencedError after a concurrent write. With
// JournalConfig.Flush, a write returns only when it is on this server's disk. After an error the record may or may not
// exist.
package storage
