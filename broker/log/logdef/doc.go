// Package logdef computes the definition of a CommitLog: an open origin, a fenced origin, or a replica.
//
//	want := logdef.OfOrigin(cfg, secret)
//	next, conflicts := logdef.Updated(have, &want) // for an existing log
//	next = logdef.Fence(next)
//
// A definition has the form of a JetStream stream's configuration, because clients and backups see it in that form. Its metadata
// has the log's role and state, such as its epochs and accepted gaps. A value that cannot be parsed results in ErrMetadata.
//
// All functions are pure. Package logstore stores and enforces their results.
package logdef
