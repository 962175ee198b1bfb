// Package native is the baseline for geomq's benchmarks: two plain NATS servers in separate JetStream domains,
// connected as hub and leaf node with s2 compression, with a JetStream mirror between them. No geomq code is in the
// data path.
//
// Streams use file storage, one replica and the server's default sync policy, like a log with flush async. A Server is
// safe for concurrent use and writes no log. To use it, open a hub and a leaf in two temporary directories.
package native
