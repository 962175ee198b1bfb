// Package leaderinfo queries the leaders of many streams with one message.
//
// The JetStream API scans all streams of the account to answer a STREAM.INFO request, so querying each of them has a
// quadratic cost. Instead, a [View] collects the concurrent queries of its broker into a batch, and sends it to all
// brokers. The [Responder] of each answers for the streams that it leads. It includes a stream's configuration only if that
// differs from the one in the View.
//
// # Guarantees
//
// A result was read at the stream's leader after the query began, like a response of the JetStream API. No result depends
// on a clock or on the delivery of an earlier message.
//
// # Failure
//
// Nobody answers for a stream that has no leader or does not exist. Its name is repeated in later batches, with backoff,
// until the query's context is cancelled. That does not delay the queries for other streams.
package leaderinfo
