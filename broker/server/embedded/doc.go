// Package embedded configures, starts, restarts and connects to a broker's in-process NATS server.
//
// The server cannot accept both TLS and plaintext routes on one port. With optional TLS, a proxy accepts both and
// forwards them in plaintext to the server on loopback. The server then dials its peers in plaintext. A peer that
// requires TLS rejects that and dials this broker instead, since one connection serves both directions.
package embedded
