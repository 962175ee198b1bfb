// Package reach tests connectivity between nodes on their advertised ports, in both directions.
//
//	own := reach.Prober{Own: ports, TLS: secure, Key: key, Secret: secret}
//	tried := own.Try(ctx, other.Ports)       // from here to the other node
//	there, err := client.Reach(ctx, own.Own) // from the other node to here
//
// Each port must identify itself as the expected node. Otherwise a node that advertises 127.0.0.1 would appear
// reachable from everywhere. A Responder answers for a node that is not running.
//
// # Guarantees
//
// A probe joins no cluster, logs in nowhere and changes nothing. It ends within Timeout.
package reach
