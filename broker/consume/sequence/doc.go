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
// numbers, but a number never has two messages. After a move, a client repeats as many messages as the two regions'
// orders differ at that point, so a job should not change its region after every small batch. A region that is
// partitioned or lagging delivers what it has, without waiting.
//
// # The order
//
// The order log of ORDERS is GEOMQ-ORDER-ORDERS. It has the retention of ORDERS, and status and failovers do not count
// it. Offsets without a message have ranks too, so a rank is the sum of the offsets reached.
//
//	record 1   from (us-east 0, eu-west 0)   us-east ×2, eu-west ×1     ranks 1 to 3
//	record 2   from (us-east 2, eu-west 1)   eu-west ×3                 ranks 4 to 6
//
// When a consumer reaches the end of the order, its broker appends a record with the messages that are present, sorted
// by their timestamps. The consumer waits for the append, but not for a flush or another region. If more than 250,000
// messages are unordered, or 2,000 on a broker without a copy, the rest is ordered in 128 slices of each part.
//
// While a consumer keeps up, each message can cause one record of about 12 bytes per part, plus an entry's overhead. A
// backlog takes about 2 bytes per message. In JetStream's store, the append added 0.6 ms to the median latency with one
// broker, and 1.4 ms with three. These are medians of five runs on two cores, with 1,000 real events on loopback:
//
//	go test -tags slow -run '^$' -bench OrderedLatency -benchtime 1x -count 5 ./internal/node
//
// # Segments
//
// Numbers start at 2^44, above all offsets, and stay below 2^53 for JavaScript. Blocks of about a million numbers are
// dealt out to 1,024 slots. A hash of its name gives each region a slot, so a number names its region.
//
// Any region decodes a number with its replicas of the segment and the order, and waits up to a second for the records
// of a reachable region. If the replica of the order is too short, it uses the last position there. If the segment is
// unknown, it starts at the beginning of the log. Both repeat messages and skip none.
//
// If a client arrives with a higher number than its next message has, the region adds a segment that numbers the
// following ranks above all earlier ones. A number far above every known segment is refused, so that a mistake cannot
// use up the range. A region keeps the newest 1,024 segments of a log, so a consumer that resumes at an older number
// may start at the beginning.
//
// # Generations
//
// A power failure may lose the end of an order whose numbers were already issued. Recovery then leaves a gap in the
// order log, and the region starts a new generation: an order from rank 1, with new numbers. The old numbers still
// decode with the old records. A region does the same if a consumer needs records that have expired, or messages that
// its replica has lost.
//
// # Sums
//
// A broker that cannot write the order reports the sum of the offsets to a new consumer, and changes to the order as soon
// as it can. A get by a sum is refused.
//
// To resume at a sum, a broker asks the origins for their ends. If these exceed the sum by n, it starts each part n
// offsets before its end. If an origin does not answer, it starts at the beginning. The consumer thus skips nothing,
// but may repeat all messages. nats.go recreates an ordered consumer for each fetch, so a broker also keeps the last
// position of each ordered consumer that has a generated name.
//
// # Alternatives
//
//   - One order for all regions, from an elected sequencer, would add a round trip between regions and stall in a
//     partition.
//   - A time as the sequence would stall while any origin is down, so readers would repeat the whole outage.
//   - Sums with remembered positions cannot distinguish two readers that have the same sum.
//   - A record of each consumer's own path would grow with the number of readers, and no number would match the
//     stream's last_seq.
//   - The control log cannot hold the order, because every record there is flushed and kept in memory.
//
// # Concurrency and failure
//
// The package does no I/O of its own, and keeps no state other than a Reader's. The brokers of a region each have an
// Order, and the conditional writes of its Store decide between them. An Order is safe for concurrent use; a Reader
// is not.
package sequence
