// Package streams computes the definition of a CommitLog: an open origin, a fenced origin, or a replica.
//
//	want := streams.OfOrigin(cfg, secret)
//	next, conflicts := streams.Updated(have, &want) // for an existing log
//	next = streams.Fence(next)
//
// A definition has the form of a JetStream stream's configuration, because clients and backups see it in that form. Its metadata
// has the log's role and state, such as its epochs and accepted gaps. A value that cannot be parsed results in ErrMetadata.
//
// All functions are pure. Package logstore stores and enforces their results.
package streams
