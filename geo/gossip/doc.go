// Package gossip discovers the geomq nodes of all regions and their addresses. It is built on memberlist.
//
// # Guarantees
//
// A node that can reach one live node of any region, through a seed or a remembered address, learns of every node that
// it knows, and they learn of it. Start order does not matter: Open returns at once, and joining continues in the
// background. Partitions of any duration heal, because unreachable seeds and remembered peers are retried periodically.
//
// Gossip is only a hint. Anyone with the key can claim to be any node, and a view may be minutes out of date. A listed
// node is not necessarily trustworthy or alive, and a missing node is not necessarily dead. Links verify both for
// themselves.
//
// # Incarnations
//
// memberlist rejects a known name at a new address until it has declared the old address dead. A member's name
// therefore ends in the boot ID of its process, e.g. "us-east/us-east-1/<boot>". A restarted node is a new member that
// is known within one gossip round, while the old member times out.
//
// The view shows one incarnation of each node: the one with the highest incarnation number or, among equals, the one
// discovered last. A node that learns of an older incarnation of itself raises its number above it, so that new
// members, which learn of all incarnations at once, also choose correctly. Only the node itself decides which
// incarnation is older. If its clock went backwards, it does not raise its number, and discovery order decides.
//
// # Advertised names
//
// Gossip announces an IP address. AwaitAddress waits for a name that is not in DNS yet, and Members.Moved reports that
// the name now resolves to another address.
//
// # Concurrency
//
// Members is safe for concurrent use. Close stops the goroutines that Open started. memberlist's probes cannot be
// interrupted; they end within a few probe intervals after Close, and neither log nor change the view.
//
// # Failure
//
// Gossip with a wrong or missing key, or from another system, is dropped and logged at most once a minute per cause.
// Members with unreadable metadata take part in gossip but are omitted from the view. A missing or corrupt peers file
// loses only the remembered addresses. A node that calls Leave disappears from all views at once; a killed node does
// after Timing.Suspect. A node that restarts at its old address without seeds or remembered peers is found only after
// that.
//
// # Testing
//
// Open Members with Listen "127.0.0.1:0" and Loopback timing, pass the Addr of one to the Join of the next, and wait on
// Changed until Nodes has the expected contents.
package gossip
