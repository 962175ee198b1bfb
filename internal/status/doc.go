// Package status collects a node's status: its logs, its links, and the regions and nodes known to gossip.
//
// A status request must not block on a stalled broker. Log details are therefore refreshed in the background, and
// cached values are shown if that is slow. Other jobs add their own information.
//
// All methods are safe for concurrent use.
//
// Package own monitors the streams that clients have created in a node's region.
//
//	m := status.NewClientStreams(status.ClientStreamDeps{…})
//	go m.Run(ctx)
//	m.Apply(record) // from other regions
//	m.Show()        // last known state
//
// These streams exist in one region, and none of geomq's guarantees covers them. They share its disk, however. While
// the disk is full, or their total size exceeds own.max_bytes, writes and stream creation are rejected. Deleting and
// purging still work. A Monitor is safe for concurrent use.
//
// Package leafs monitors the NATS servers that are connected to a node as leaf nodes.
//
//	m := status.NewLeafMonitor(status.LeafDeps{…})
//	go m.Run(ctx)
//	m.Show() // result of the last poll
//
// The status reports any effect that they have on logs other than publishing. A Monitor is safe for concurrent use.
package status
