// Package peers describes the other nodes of a deployment, and connects to them.
//
// Membership, Decisions and Regions are the interfaces through which features see nodes and region states. Peers
// creates clients for the admin APIs of other nodes. Directory lists the brokers to which a node's gateway may route
// clients.
//
// Credentials manages a node's TLS certificate and its TLS settings towards other nodes. Connections are plaintext if
// TLS is not configured, or as a fallback with tls.optional. It reports problems with the certificate and the gossip
// key.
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
