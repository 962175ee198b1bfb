// Package peers describes the other nodes of a deployment, and connects to them.
//
// Features see the nodes through Gossip, and the states of regions through the interfaces Decisions and Regions. Peers
// creates clients for the admin APIs of other nodes. Directory lists the brokers to which a node's gateway may route
// clients.
//
// Credentials manages a node's TLS certificate and its TLS settings towards other nodes. Connections are plaintext if
// TLS is not configured, or as a fallback with tls.optional. It reports problems with the certificate and the gossip
// key.
//
// # Optional TLS
//
// Nodes with and without certificates cannot communicate, so regions that enabled TLS one by one would declare each
// other down. With tls.optional a node accepts both, and two rounds of restarts suffice. A link whose TLS handshake
// fails falls back to plaintext and reports why, so a wrong certificate shows up harmlessly in the first round. Nothing
// is protected meanwhile, because an attacker on the path can keep a link in plaintext.
//
// # Probes
//
// A Prober tests connectivity between nodes on their advertised ports, in both directions.
//
//	own := peers.Prober{Own: ports, TLS: secure, Key: key, Secret: secret}
//	tried := own.Try(ctx, other.Ports)       // from here to the other node
//	there, err := client.Reach(ctx, own.Own) // from the other node to here
//
// Each port must identify itself as the expected node. Otherwise a node that advertises 127.0.0.1 would appear
// reachable from everywhere. A Responder answers for a node that is not running.
//
// A probe joins no cluster, logs in nowhere and changes nothing. It ends within ProbeTimeout.
package peers
