// Package sequence numbers the messages of a log that has several parts, so that one number identifies a position in
// all of them.
//
// Each region records its own order of a log's messages in an order log, which is replicated like any other log. A
// message's rank is its place in that order. A Segment maps a range of ranks to sequence numbers that no other segment
// of any region uses.
//
//	position, err := order.Resolve(ctx, messages, start)   // the position before a sequence number of any region
//	reader := sequence.NewReader(position.Before, start)
//	plan, err := order.Plan(ctx, messages, reader.Request(buffered))
//	reader.Follow(plan)
//	step := reader.Next(head)                              // the part to deliver from, and the message's number
//
// # Guarantees
//
// A client that resumes after its highest sequence number, in any region, skips no message and receives only higher
// numbers. It repeats none if it has stayed in one region and that region has lost no data. A message may have several
// numbers, but a number never has two messages. docs/design/sequence.md has the reasons and the limits.
//
// # Concurrency and failure
//
// The package does no I/O of its own, and keeps no state other than a Reader's. The brokers of a region each have an
// Order, and the conditional writes of its Store decide between them. An Order is safe for concurrent use; a Reader
// is not.
package sequence
