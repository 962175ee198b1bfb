// Package certs creates and loads the TLS certificates of nodes, gateways and tools.
//
// A node with a certificate uses TLS on every connection, even to its own broker. Passwords alone would encrypt
// nothing, and a TLS proxy would add a hop and let links send their password to any server.
//
// # Reloading
//
// Certificates and CAs are read from PEM files and reloaded when the files change, so they can be replaced without a
// restart. That affects only new connections. An [Identity] ignores a certificate that its peers would reject, and a CA
// file that does not verify its own certificate, so that a truncated or wrong file does not cut the node off. Go's TLS
// client has no hook for changing its CAs, so each dialer calls [Current] before it connects. nats-server cannot do
// that for its routes, so [Identity.Routes] verifies the server in a callback.
//
// A new certificate must keep the hosts of the loaded one. geomq config check cannot verify that, because it sees only
// the files.
//
// A [Replacement] moves a directory of certificates to a new CA. Certificates can be issued between its steps.
//
// # Regions
//
// A certificate may name a region with a URI such as geomq://us-east, and is then valid only for that region's nodes.
// All nodes share the gossip key and could claim any region in gossip, so both ends of a link check the certificate of
// the other. The region is not part of the subject, because external CAs have their own conventions for subjects. Nodes
// check the region when they connect to another node's broker or admin API, and when a link starts. In a cluster, only
// the broker to which a link connects sees the link's certificate. Other messages between regions, such as votes, are
// authenticated by the gossip key alone.
//
// # Routes
//
// A route gives access to all accounts of a cluster. Both of its ends therefore require that the other's certificate
//
//   - is signed by a trusted CA;
//   - names a host, unlike a client's;
//   - names no other region, and names this one if the verifier's own certificate does and has the same issuer;
//   - is endorsed with a current gossip key.
//
// An endorsement is an additional certificate at the end of the chain. It has the broker's public key, and is signed with
// an Ed25519 key that derives from the gossip key. A broker creates it for each handshake. A key rotation thus locks out
// even a thief who also has a broker's certificate. The password of routes could not do that, because a running
// nats-server cannot change it without reloading its accounts.
//
// # Rejected peers
//
// A node records the event stranger.refused once an hour for each address and reason. The peer receives these errors:
//
//   - "unknown certificate authority", if its certificate is from another CA;
//   - "expired certificate";
//   - "is issued for a node of us-east, not of eu-west", if it has the certificate of another region;
//   - none, if it has another gossip key. It just discovers no other nodes.
//
// # Enabling TLS
//
// Nodes with and without certificates cannot communicate, so regions that enabled TLS one by one would declare each other
// down. With tls.optional, a node therefore accepts both (see [NewDualListener]). Links then use TLS if both nodes support
// it, nodes call each other's admin API in plaintext, and two brokers of a cluster use plaintext until one of them
// requires TLS. An attacker on the path can keep a link in plaintext, so nothing is protected in this state.
package certs
