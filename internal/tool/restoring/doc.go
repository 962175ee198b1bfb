// Package restoring restores a node's data directory from a backup.
//
//	differences, err := restoring.Into(ctx, restoring.Config{Store: store, Index: index}, cfg)
//	copy, differences, err := restoring.Standalone(ctx, "/srv/copy", restoring.Config{…})
//	// then start a node with that configuration
//
// # Guarantees
//
// Messages keep their offsets and timestamps, and consumers their positions. A directory in which a node has run is
// refused. The result becomes visible atomically, after it was compared with the backup, so an interrupted restore
// looks empty to a node.
//
// A restored directory has no shutdown marker, so the node treats its logs as stale (see package internal/feature/recovery/machine): it
// queries the other regions, fetches newer entries from them, and starts a new epoch that skips geo.GrowthBound
// offsets.
//
// Only the gossip key decides whether the node belongs to the original deployment. Passwords and geomq's internal
// subjects are derived from the key again. A copy with its own key and the live deployment therefore reject each other,
// even if they know each other's addresses. Standalone always generates a new key.
package restoring
