// Package votes drives the state machines of package vote: it feeds them events and executes their actions.
//
// # Use
//
// A party has one Voter, and runs a Poll for each target for which it votes or claims. The Voter receives all input
// from other parties: records from their control logs (Read), direct messages (Receive) and heartbeats (Heard). A Poll
// that starts later receives the records read so far.
//
// When a claim wins, Decide records the decision, which ends the claim. The decision with the highest term wins.
// Masters, which hold leases, are elected by package election instead.
//
// # Guarantees
//
// The package meets the requirements of package vote. Actions are executed in order. Records are written in order and
// never dropped during the life of the process, even across Polls. A cancelled Decide returns before the next one
// starts.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use and never wait for the disk or the network; Transport and Work state their
// own requirements. A crash loses only direct messages, and the next process resumes from the control log.
package votes
