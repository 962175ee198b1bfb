// Package reading reads the entries of a CommitLog in order from an embedded server.
//
//	r, err := reading.Open(ctx, log, from, 4<<20)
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
package reading
