// Package datadir manages the files that nats-server keeps in a broker's data directory, and the lock on that directory. They hold
// clients' own streams, buckets' mirrors and JetStream's Raft groups. Package logstore has the logs.
//
//	lock, err := datadir.Lock(data) // one process at a time
//	err = datadir.CompleteRemovals(data) // before the server starts
//
// # Rules
//
// Files that a running server may have open are only read or synced here. All other operations run before the server starts or
// after it has released the stream. In a cluster, the meta group records removals, so callers do not.
//
// # Failure
//
// The next start can recover from an interruption at any step. A removal is recorded first and finished by
// CompleteRemovals, and files are replaced atomically.
package datadir
