// Package certs creates and loads the TLS certificates of nodes, gateways and tools.
//
// # Reloading
//
// Certificates and CAs are read from PEM files and reloaded when the files change, so they can be replaced without a
// restart. That affects only new connections. An [Identity] ignores a certificate that its peers would reject, and a CA
// file that does not verify its own certificate, so that a truncated or wrong file does not cut the node off. Go's TLS
// client has no hook for changing its CAs, so each dialer calls [Current] before it connects.
//
// A [Replacement] moves a directory of certificates to a new CA. Certificates can be issued between its steps.
//
// # Regions
//
// A certificate may name a region with a URI such as geomq://us-east, and is then valid only for that region's nodes.
// The region is not part of the subject, because external CAs have their own conventions for subjects. Nodes check it
// when they connect to another node's broker or admin API, and when a link starts. In a cluster, only the broker to
// which a link connects sees the link's certificate. Other messages between regions, such as votes, are authenticated
// by the gossip key alone.
//
// # Enabling TLS
//
// Nodes with and without certificates cannot communicate, so regions that enabled TLS one by one would declare each other
// down. With tls.optional, a node therefore accepts both (see [NewDualListener]). Links then use TLS if both nodes support
// it, nodes call each other's admin API in plaintext, and two brokers of a cluster use plaintext until one of them
// requires TLS. An attacker on the path can keep a link in plaintext, so nothing is protected in this state.
package certs
