// Package publish stores producers' messages in the parts of a shard, and answers them as nats-server would.
//
//	s := publish.NewServer(writer, broker, cfg, log) // for one term of leadership
//	go s.Run(ctx)
//	err := s.Update(ctx, parts...) // and again when a part has changed, opened or closed
//	err = s.Drain(ctx)             // before a planned handover
//
//	go publish.NewSplitter(splitterConfig).Run(ctx) // on every broker, for package batch
//
// An [Ingester] makes all decisions. It has no goroutine, connection or clock, so a simulation can drive it. A [Server] feeds it from subscriptions
// within the embedded server, and replies through a [SendQueue]. A [Splitter] divides a whole batch into one share for each part, and sends each to its leader.
//
// # Replies
//
// Every reply waits for the commit of all that was decided before it, even a refusal: a deposed leader receives the same messages
// as its successor, which may store them. If the leadership ends first, there is no reply. Replies leave in the order of the
// decisions, except that errors overtake the acknowledgements that a [Confirmer] holds.
//
// # Backpressure and order
//
// Nothing blocks the shard's loop. While the intake's queue is long, each publish delays its connection by up to 10 ms. Beyond
// the limits of [Config], a publish gets the error 10167, and with a full disk 10023. If it has no reply subject, or too many replies
// are unsent, it is dropped. A message that needs an offset beyond the part's [Reservation] waits for up to 2 s, and all later
// ones wait behind it.
//
// A part stores messages in their order of arrival. As with nats-server, a producer's later messages may be stored after an
// earlier one was refused. To rule that out, it uses a fast-ingest batch with "fail", an expected sequence, or one whole batch at a time.
//
// # Batches
//
// A Splitter applies what the server does with a single publish: the rights of the sender's team, the gate, and the choice of a queue.
// Core subscribers receive the same subject, header and body, but not the producer's reply subject. Unlike a single publish, a message
// reaches those of the logs' account only if its part has an open leader.
//
// [Splitter.Publish] takes messages from the broker's own process. If that leads their part, [LocalParts] passes them on without a socket.
//
// # Differences from a standalone nats-server
//
//   - A new leader does not know the fast-ingest batches of its predecessor, and answers them with the error 10208.
//   - A batch that allows gaps also ends at a repeated number if its last message was refused. The server never answers then.
//   - White space around a message ID is ignored, and so is Nats-Schedule-Time-Zone without a schedule.
//   - Nats-Expected-Last-Subject-Sequence-Subject is refused if it has wildcards.
//   - A number that overflows is invalid, instead of wrapping around.
//   - The trace of a message shows its delivery to the account, and not to a stream. It is disabled even in a malformed header block.
package publish
