// Package batch defines the request in which a producer publishes several messages, and its reply.
//
//	reply, err := nc.Request(batch.Subject, batch.AppendMessages(nil, messages), timeout)
//	results, err := batch.DecodeResults(reply.Data, len(messages))
//
// The messages may belong to different logs and queues. A batch is not atomic: each message is checked like a single publish, and
// has its own [Result]. The messages of one queue are stored in the order of the request. If one of them is refused because the
// queue is overloaded or unavailable, so are all later ones of that request, unless the sum of [FrameSize] and
// each [Message.Size] exceeds max_payload. A request without a reply subject is ignored.
//
// If no reply arrives, the outcome of every message is unknown.
//
// A batch never overtakes an earlier batch or single publish of its connection. A single publish can overtake a batch, so a producer
// that needs the order sends one only while none of its batches is unanswered.
//
// The reply to an empty request is the name of the region. A producer asks for it first, because 0.5.0 does not serve batches.
package batch
