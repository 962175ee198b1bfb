// Package status collects a node's status: its logs, its links, and the regions and nodes known to gossip.
//
// A status request must not block on a stalled broker. Log details are therefore refreshed in the background, and
// cached values are shown if that is slow. Other features add their own information. While the disk is stalled,
// the status has only the disk, the regions, the links and the configuration of the logs.
//
// Availability gathers the facts from which package serving decides whether the region serves each log. The node's
// readiness follows from the same facts.
//
// Two monitors poll in their Run methods, and return the last result from Show.
//
// ClientStreams monitors the streams that clients have created in the region, and receives those of other regions
// through Apply. These streams exist in one region, and none of geomq's guarantees covers them. They share its disk,
// however. While the disk is full, or their total size exceeds own.max_bytes, writes and stream creation are rejected.
// Deleting and purging still work.
//
// LeafMonitor monitors the NATS servers that are connected as leaf nodes, and reports any effect that they have on logs
// other than publishing. It finds a server that is attached to two regions, and a stream on a log's topics. It sees
// streams only if the server has a JetStream domain, and its remote does not deny the import of that API.
//
// All methods are safe for concurrent use.
package status
