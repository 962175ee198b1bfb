// Package clienttest runs a deployment of geomq inside the process of a test: real nodes on loopback, up in a second or two.
//
//	d := clienttest.Start(t, clienttest.Config{})
//	go billing.Run(t.Context(), d.URL()) // the program under test, with package client or any NATS client
//	d.Lose("us-east")
//	// … it goes on in eu-west
//	d.Return("us-east")
//
// # What differs from production
//
// The others give a region up after 2 s of silence, and its work comes home after 1 s. A lost region ends in good order: its
// connections close at once, and it keeps what it had, also what nobody else has yet. One that stands still, or loses power,
// takes processes: see geomq dev. Nothing is encrypted, and everybody may connect.
//
// # Concurrency
//
// A Deployment may be used from any goroutine, and several may run side by side.
//
// # Cost
//
// It brings the server into the tests that import it, with its modules. Programs that import package client alone stay without.
package clienttest
