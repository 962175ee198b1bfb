// Package clienttest runs a geomq deployment inside a test process. It uses real nodes on the loopback interface and
// starts in a second or two.
//
//	d := clienttest.Start(t, clienttest.Config{})
//	go billing.Run(t.Context(), d.URL()) // the program under test, with package client or any NATS client
//	d.Lose("us-east")
//	// … the program fails over to eu-west
//	d.Return("us-east")
//
// # Differences from production
//
// A region is declared down after 2 s without a heartbeat, and failback starts after 1 s. Lose shuts a region down
// cleanly: its connections close immediately and it keeps its data, including unreplicated messages. To simulate a hang
// or a power failure, use geomq dev, which runs separate processes. There is no encryption or authentication.
//
// # Concurrency
//
// A Deployment is safe for concurrent use, and several may run in parallel.
//
// # Dependencies
//
// Tests that import this package link the server and its modules. Programs that import only package client do not.
package clienttest
