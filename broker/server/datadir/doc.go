// Package datadir manages a broker's data directory: the stream files that nats-server writes, and the files that
// geomq adds to survive crashes and power failures.
//
//	lock, err := datadir.Lock(data) // one process at a time
//	repaired, unloaded, err := datadir.Repair(data) // before the server starts
//
// # Rules
//
// Files that a running server may have open are only read, synced (Flusher) or copied (CopyConfiguration) here. All other
// operations run before the server starts or after it has released the stream. In a cluster, the meta group records
// configurations and removals, so callers do not copy, repair or record them.
//
// # Failure
//
// The next start can recover from an interruption at any step. A removal is recorded first and finished by
// CompleteRemovals, and files are replaced atomically. Damage that cannot be repaired is reported (Unloaded,
// *UnopenableError) and left unchanged.
package datadir
