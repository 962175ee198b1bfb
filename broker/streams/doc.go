// Package streams computes the stream configuration of a CommitLog: an open origin, a fenced origin, or a replica.
//
//	want := streams.OfOrigin(cfg, secret)
//	next, differs, found := streams.AdoptOrigin(have, &want, secret) // for an existing stream
//	next = streams.Fence(next, id, secret)
//
// All functions are pure. The caller applies the result to the server and makes it durable (package jsapi).
package streams
