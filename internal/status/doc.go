// Package status collects a node's status: its logs, its links, and the regions and nodes known to gossip.
//
// A status request must not block on a stalled broker. Log details are therefore refreshed in the background, and
// cached values are shown if that is slow. Other jobs add their own information.
//
// All methods are safe for concurrent use.
package status
