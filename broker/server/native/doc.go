// Package native runs plain NATS servers, with no geomq code in their data path. Serve is the baseline of geomq's
// benchmarks. OpenHub and OpenLeaf start a server in this process, for tests that compare geomq with NATS or attach a
// leaf node to it.
//
// Streams use file storage, one replica and the server's default sync policy, like a log with flush async. A Server is
// safe for concurrent use and writes no log.
package native
