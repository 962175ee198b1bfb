// Package embedded configures, starts, restarts and connects to a broker's in-process NATS server.
//
// Package routes accepts both TLS and plaintext routes on one port, which the server cannot do. A Port proxies both, in
// plaintext, to the server on loopback.
//
//	port := embedded.openRoutePort(certs.Both(listener, identity), s.ClusterAddr, log)
//	defer port.Close()
//
// The server dials its peers in plaintext. A peer that requires TLS rejects that and dials this broker instead, since
// one connection serves both directions. The servers detect lost connections and reconnect.
package embedded
