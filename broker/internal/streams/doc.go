// Package streams computes the stream configuration of a CommitLog: an open origin, a fenced origin, or a replica.
//
//	want := streams.OfOrigin(cfg, secret)
//	next, differs, found := streams.AdoptOrigin(have, &want, secret) // for an existing stream
//	next = streams.Fence(next, id, secret)
//
// All functions are pure. The caller applies the result to the server and makes it durable (package jsapi).
//
// Package metadata stores a CommitLog's metadata, such as its offset bounds, accepted gaps and retirement. It uses the
// stream's configuration, which every broker of a cluster knows.
//
//	l := streams.MetadataOf(id, stream)
//	err := l.Promised(ctx, seen, ceiling)
//
// A change is durable when its call returns. After an error either value may be in effect, and the call can be
// repeated. A value that cannot be parsed results in ErrMetadata.
package streams
