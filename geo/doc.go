// Package geo defines geomq's core types: regions, logs, CommitLogs, offsets and epochs. It depends only on the
// standard library.
//
// Two rules shape these types:
//
// 1. A region writes only its own logs. Every other region holds a replica of them at the same offsets.
//
// 2. An offset is never reused for a different entry.
//
// All types are plain values that are safe to copy and to share between goroutines. External input is validated only by
// the Parse functions.
//
// Package geo/entry defines the canonical entry, and package geo/gossip discovers the nodes of other regions.
package geo
