// Package jsapi is the JetStream API client for an embedded server. It also describes logs, as the streams that clients see.
//
//	info, err := api.StreamInfo(ctx, "ORDERS@us-east")
//	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) { ... }
//
// # Rules
//
// Requests to endpoints that geomq intercepts for clients go through the system account (endpoints.go). After Create
// and UpdateStream, call SyncConfiguration to make the change durable.
//
// # Failure
//
// Server errors are returned as *server.ApiError, and Refusal and Overlap convert some of them. Temporary recognizes
// the errors that occur during an election, and Retry repeats such requests until its context is cancelled.
//
// # Testing
//
// A Client needs only a connection, which a test can serve (api_test.go).
package jsapi
