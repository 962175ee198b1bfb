// Package cursors is the engine of all consumers on a log: those of groups, and the durable, ephemeral, ordered and push consumers of
// clients. Each is a cursor on one part, in the memory of that part's leader. docs/design/groups.md explains the design.
//
// A [Service] runs the cursors of the parts that its broker leads. From any broker, a [Client] operates on them, and a [Feed] fetches
// messages for a relay. JetStream's clients pull and acknowledge on their usual subjects. The package reaches its broker only through the
// interfaces in [Config], which the scripts in testdata replace with fakes. The leader of a part consists of these:
//
//   - The intake queues pull requests, acknowledgements and fetches.
//   - The source reads the part, and notifies each cursor's reader of the new messages that match its filter. A reader that is further
//     behind searches the store.
//   - A consumer matches the messages of one cursor (package machine) to its waiting requests (package demand).
//   - For groups, the confirmation gate holds back the messages that other regions have yet to confirm, and a copy filter skips those
//     that the group has processed in another part.
//   - The committer writes the changes in batches to the part's [Storage].
//
// # Holes
//
// Every cursor has one rule for each offset: deliver the entry, pass a hole that has a recorded reason, or report the damage and wait.
// It continues once the entry is repaired, or its loss is recorded. A damaged entry counts as pending, because its subject is unknown.
//
// # Concurrency
//
// One lock guards the state of a part. One goroutine takes it to serve the consumers in turns, and another to collect a batch, which it
// writes without the lock. A Client's operations take it too. The server's goroutines only add to the intake, and never wait for it.
//
// # Failure
//
// On a replicated part, a stored cursor with acknowledgements sends a delivery or a confirmation only once that is committed.
// Other cursors do not wait, so after a crash they may repeat their last deliveries. A cursor that exists only in memory ends with its broker.
//
// A leader that is deposed or fenced passes its cursors in memory and its uncommitted acknowledgements to the next one, and makes the
// waiting clients pull again. Stored state that is corrupt, or that belongs to an earlier part of the same name, is ignored. The groups'
// workers then create their cursors again at their positions, and clients must create their own.
package cursors
