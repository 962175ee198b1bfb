// Package logstream reads and decodes the JetStream streams that store a log.
//
// Read delivers a stream in offset order, without duplicates, across broker restarts. It wraps the ordered consumer of
// nats.go. Whenever that fails, Read creates a new one after the last delivered offset, so only ctx limits how long it
// waits during an outage.
//
// A Form decodes the messages. A message is stored either as its producer sent it, or in geomq's escaped form, which is
// used in replicas and in ranges of an origin that were restored from another region. The form cannot be determined
// from a message alone, because a producer may have sent the same bytes. The stream's metadata records it, and is
// refetched whenever an ambiguous message lies beyond the range that it is known to cover.
//
// Callbacks run on the goroutine that called Read, and concurrent Reads may share a connection. A Form is not safe for
// concurrent use.
package logstream
