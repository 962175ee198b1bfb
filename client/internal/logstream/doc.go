// Package form decodes the messages of a stream. A message is either stored as its producer sent it, or in geomq's
// escaped form. The escaped form is used in replicas, and in ranges of an origin that were restored from another
// region.
//
// The form cannot be determined from a message alone, because a producer may have sent the same bytes. The stream's
// metadata records it, and is refetched whenever an ambiguous message lies beyond the range that it is known to cover.
//
// A Stream is not safe for concurrent use.
//
// Package ordered reads a stream in offset order, without duplicates, across broker restarts.
//
// It wraps the ordered consumer of nats.go. Whenever that fails, it creates a new one after the last delivered offset,
// so only ctx limits how long it waits for an outage. Callbacks run on the calling goroutine. Concurrent Reads may
// share a connection.
package logstream
