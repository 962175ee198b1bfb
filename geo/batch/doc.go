// Package batch defines the request in which a producer publishes several messages, and its reply.
//
//	reply, err := nc.Request(batch.Subject, batch.AppendMessages(nil, messages), timeout)
//	results, err := batch.DecodeResults(reply.Data, len(messages))
//
// The messages may belong to different logs and queues. A batch is not atomic: each message is checked like a single publish, and
// has its own [Result]. The messages of one queue are stored in the order of the request. If one of them is refused because the
// queue is overloaded or unavailable, so are all later ones of that request. A request without a reply subject is ignored.
//
// If no reply arrives, the outcome of every message is unknown.
package batch
