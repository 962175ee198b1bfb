// Package streams computes the stream configuration of a CommitLog: an open origin, a fenced origin, or a replica.
//
//	want := streams.OfOrigin(cfg, secret)
//	next, differs, found := streams.AdoptOrigin(have, &want, secret) // for an existing stream
//	next = streams.Fence(next, id, secret)
//
// These functions are pure. The caller applies the result to the server and makes it durable.
//
// Each broker applies a stream's subject transform when a message reaches its own copy. The transform must therefore
// give the same result with and without the fence, or the copies would diverge silently. Retention by size and count
// pauses while a log is fenced.
//
// # Metadata
//
// [Metadata] stores a log's offset bounds, accepted gaps and retirement in the stream's configuration, which every
// broker of a cluster knows. A change is durable when its call returns. After an error either value may be in effect,
// and the call can be retried. A value that cannot be parsed results in ErrMetadata.
package streams
