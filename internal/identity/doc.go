// Package identity manages a node's TLS certificate and its TLS settings towards other nodes. Connections are plaintext
// if TLS is not configured, or as a fallback with tls.optional. The package reports problems with the certificate and
// the gossip key.
package identity
