// Package confirms tells clients which other regions have replicated their message.
//
// # Guarantees
//
// A region counts as holding a message only if it confirmed so within the last second, because it may lose its disk.
// The reply is sent when enough regions have the message or the client's timeout expires, and includes the state of
// every region. Regardless of the number of waiting clients, at most one query per region and log is in flight.
//
// # Concurrency
//
// Run waits for all its goroutines before it returns.
//
// # Testing
//
// Package geo/confirm defines the request and reply. The tests simulate the other regions in memory, in fake time.
package confirms
