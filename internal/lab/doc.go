// Package children runs nodes and gateways as child processes on loopback, for benchmarks, demos and tests.
//
// The tail of each child's output is kept in memory. The caller must stop its children; they survive a SIGKILL of the
// parent. Process and Node are not safe for concurrent use.
//
// Package events provides realistic events for benchmarks and tests, read from an NDJSON file or generated as
// encyclopedia edits.
//
// Events vary enough to give realistic compression ratios. If the file has too few, they are repeated with different
// times, amounts and users. The same arguments always give the same events.
//
// A sequence is not safe for concurrent use. An unreadable file or a line that is not a JSON object ends it with an
// error that names the file and line.
//
// Package proxy is a loopback TCP proxy that simulates the network between regions. It adds latency, limits bandwidth,
// injects failures, and counts and records traffic.
//
// Bytes are delivered in order until a failure is injected. At most 1,024 reads (64 MiB) are buffered per direction,
// after which the sender blocks. A connection that cannot reach the target is reset. When one side closes, the other
// receives the data in flight and then EOF.
//
// Unlike a real network, the proxy acknowledges bytes that it then drops, so a black-holed connection never recovers,
// even after a short outage. It does not simulate single packet loss or TCP window effects.
//
// Proxy, Path and Tape are safe for concurrent use.
package lab
