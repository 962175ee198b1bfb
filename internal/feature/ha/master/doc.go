// Package master elects the node that writes a region's logs when each node has a standalone broker (mode async).
//
//	m, err := master.New(master.Deps{…})
//	m.Open()            // once the node knows its logs
//	go m.Elect(ctx)     // takes part in elections
//	go m.Work(ctx, log) // for each of the region's own logs
//	m.Run(ctx)          // performs the node's role until ctx is cancelled
//
// A node is either master or slave. The master opens the region's logs like any origin. A slave replicates them into
// fenced origin streams, so promotion changes nothing on disk. An Election decides who holds the lease, and the Member
// acts on it.
//
// # Election protocol
//
// An Election drives package internal/base/vote: it persists a voter's records, exchanges messages with the other voters, and
// reports decisions to the Member.
//
// Every voter polls every other voter several times a second, and immediately after a change. Requests and replies have
// the same form: all of the voter's records for the target, lease requests and grants. The next message replaces a lost
// one. A witness, which holds no logs, needs no configuration, because the requests carry it.
//
// # Guarantees
//
//   - A master whose lease may have expired blocks producers immediately, on whichever goroutine notices first.
//     Everything else happens in Run, which ends one role before it starts the next.
//   - Each term writes its own epochs, and a majority of the voters reserves offsets ahead of it (term, minReserve).
//     The next master starts after them, so no offset is used twice.
//   - A master whose disk is stalled resigns, and discards the publishes that it has not begun to store.
//   - A slave rejects entries from masters that it has promised not to follow (replicas).
//   - A change of a log's queues takes effect once a majority of the voters has stored it (notes).
//
// The guarantees of package vote depend on two rules that this package enforces: a record is on disk before it is sent,
// and a voter that has lost its records does not vote. A node with an empty disk cannot tell whether it is new or has
// lost its promises. It therefore abstains until every other voter has sent all its records, and never votes in a term
// in which it might have voted before. This also applies to the first start: the first master is elected once all
// voters have been in contact.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. An Election delivers its actions in order and under a lock, so their handler
// must return quickly. While records cannot be written, nothing is decided and leases expire. After a crash, a node
// starts as a slave.
package master
