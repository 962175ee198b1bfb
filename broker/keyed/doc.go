// Package keyed routes messages to a log's queues by a header.
//
//	r := keyed.Open(cfg)
//	r.Await()
//	defer r.Close()
//
// The server's mappings can select a queue only by subject. If a log's key is a header, each broker maps its clients'
// publishes to its own Router, which republishes them unchanged to the key's queue. The queue's stream acknowledges to
// the producer. The Router replies only if the queue is closed, so a message lost with it was never acknowledged.
//
// Messages arrive on one connection and leave, in order, on another. The connections are separate because the server
// closes the inbound one if the Router is too slow. It is reopened after all its messages have been forwarded.
package keyed
