// Package cursors serves consumer groups at the leader of each part. To clients, a cursor is a durable pull consumer with explicit
// acknowledgements. docs/design/groups.md explains the design.
//
// A [Service] follows the leadership of the broker's streams, and runs a part for each log that it leads. A [Client] operates on
// the cursors of a part from any broker. A part consists of these:
//
//   - The intake queues the members' pull requests and acknowledgements.
//   - The source reads the log, and notifies each cursor's reader of the new messages that match its filter.
//   - A consumer matches the messages of one cursor (package machine) to its waiting requests.
//   - The confirmation gate holds back the messages that other regions have yet to confirm.
//   - A consumer's copy filter skips the messages that its group has processed elsewhere. It uses the log's index (package copies).
//   - The committer writes the changes in batches (package statelog), and then sends what depends on them.
//
// # Concurrency
//
// One lock guards the state of a part. One goroutine takes it to serve members, and another to collect a batch, which it writes
// without the lock. The server's goroutines only add to the intake, and never wait for that lock.
//
// # Failure
//
// A part that is fenced or deposed discards its state. It passes the requests that it has not committed to the next leader.
// Stored state that is damaged, or that belongs to an earlier stream of the same name, is ignored. The groups' workers then
// create the cursors again at their positions.
package cursors
