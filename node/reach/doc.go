// Package reach finds out whether nodes reach each other at the ports that they advertise, both ways.
//
//	own := reach.Prober{Own: ports, TLS: secure, Key: key, Secret: secret}
//	tried := own.Try(ctx, other.Ports)         // from here to there
//	there, err := client.Reach(ctx, own.Own)   // the other node tries it from there to here
//
// Each port has to answer as the very node that is meant: who advertises 127.0.0.1 would else seem to be
// reached by everybody. While a node doesn't run, a StandIn answers in its place.
//
// # Guarantees
//
// Nothing is joined, logged in to or changed. An attempt ends within Patience.
package reach
