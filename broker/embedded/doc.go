// Package embedded runs the NATS server inside a broker: it configures it, starts it, starts it again, and
// connects to it.
package embedded
