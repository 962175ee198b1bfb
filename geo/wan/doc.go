// Package wan configures and measures the TCP connections between regions.
//
// Only the sending kernel knows a connection's retransmissions and congestion control, and a link's sender is the holder's
// broker. That broker keeps the connections in its [Sockets], which selects BBR for them and reports their [Counters]. The
// receiving node polls the counters of its busiest connection, and a [Meter] derives the [Path]'s condition from them.
//
// [WithTimeout] extends a request's timeout by the measured latency of its path.
//
// On systems other than Linux, connections keep their defaults and have no counters.
//
// # Why BBR
//
// Cubic, the usual default, reduces its window at each lost packet, so random loss limits it to a small part of a long path.
// Several connections for each link would only multiply that part, and need reordering. QUIC would need another port.
package wan
