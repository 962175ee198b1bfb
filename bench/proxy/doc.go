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
package proxy
