// Package own lets clients create their own streams, KV buckets and object stores alongside geomq's logs.
//
//	streams := own.New(api, infos, "", virtual)
//	streams.Reserve(topics) // for each log
//	err := streams.Serve()
//
// # Rules
//
// Requests from account APP that change a stream are redirected to access.InterceptAPI in the system account, where the
// agent checks them. A request for a client's own stream is forwarded to JetStream on the client's behalf. Any other is
// rejected with an error that names the alternative. Only requests from client connections are accepted, because
// JetStream publishes stored messages and responses to any reply subject.
//
// A client's stream may neither capture nor republish to a log's topics or geomq's own subjects. It exists in one
// region and has JetStream's guarantees.
//
// # Concurrency
//
// All methods are safe for concurrent use. Reserve waits for the stream creations that were checked before it.
package own
