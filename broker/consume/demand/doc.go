// Package demand has JetStream's rules for the requests of a consumer's clients: how a pull request is parsed, limited and ended,
// how a push subscriber is paced, and which request a priority group serves.
//
// A cursor applies them to the clients of one part, and the relay to those of a whole log. The package performs no I/O and reads no
// clock. Nothing in it is safe for concurrent use.
package demand
