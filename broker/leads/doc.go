// Package leads moves what a broker leads in its cluster to others: streams, consumers, and the cluster's own
// state. [Reports] tell who leads each log and where it ends, without asking.
//
//	l := leads.Of("us-east-1", api)
//	err := l.HandOver(ctx, fit, told) // before it stops
//	moved, err := l.EvenOut(ctx, fit) // while all are there
//
// A lead goes only to a broker that has caught up, and to whoever leads least. Producers meet a refusal or two
// meanwhile, and lose nothing. Who leads afterwards is for the cluster to say: each call looks again.
package leads
