// Package election elects the master among the nodes of a region. It drives package geo/vote: it persists a party's
// records, exchanges messages with the other parties, and reports decisions to its owner.
//
// # Guarantees
//
// The guarantees of package vote depend on two rules that this package enforces: a record is on disk before it is sent,
// and a party that has lost its records does not vote. A node with an empty disk cannot tell whether it is new or has
// lost its promises. It therefore abstains until every other voter has sent all its records, and never votes in a term
// in which it might have voted before. This also applies to the first start: the first master is elected once all
// voters have been in contact.
//
// # Protocol
//
// Every party polls every other party several times a second, and immediately after a change. Requests and replies have
// the same form: all of the party's records for the target, lease requests and grants. The next message replaces a lost
// one. A witness, which holds no logs, needs no configuration, because the requests carry it.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. Config.Do is called with the actions in order and under a lock, so it must
// return quickly. While records cannot be written, nothing is decided and leases expire.
//
// # Testing
//
// Config.Ask may call another Election's Answer directly; see election_test.go.
package election
