// Package embedded configures, starts, restarts and connects to a broker's in-process NATS server.
package embedded
