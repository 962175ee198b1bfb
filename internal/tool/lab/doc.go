// Package lab runs geomq deployments as child processes on loopback, for benchmarks, demos and tests. It also provides a
// simulated network and sample events. Package dev runs nodes in the current process instead.
//
// # Deployments
//
// A Topology generates the nodes' configurations, and a Deployment runs them:
//
//	d, err := lab.NewDeployment(lab.Options{
//		Topology: lab.Topology{Regions: regions, Brokers: 3},
//		Program:  "bin/geomq", TLS: true, Proxy: true,
//	})
//	...
//	defer d.Close()
//	for _, p := range d.Proxies {
//		p.Delay(40 * time.Millisecond)
//	}
//	err = d.Start(ctx)
//	...
//	usage, err := d.Nodes[0].Usage(ctx)
//
// The tail of each child's output is kept in memory. The caller must stop its children; they survive a SIGKILL of the
// parent. Deployment, Node and Process are not safe for concurrent use.
//
// # Simulated network
//
// A Proxy forwards TCP connections. It adds latency, limits bandwidth, injects failures, and counts and records traffic.
//
// Bytes are delivered in order until a failure is injected. At most 1,024 reads (64 MiB) are buffered per direction,
// after which the sender blocks. A connection that cannot reach the target is reset. When one side closes, the other
// receives the data in flight and then EOF.
//
// Unlike a real network, the proxy acknowledges bytes that it then drops, so a black-holed connection never recovers,
// even after a short outage. It terminates TCP, so it does not simulate single packet loss, slow start or other
// window effects, and its byte counts exclude TCP and IP headers.
//
// toxiproxy is not used, because its version 2.12.0 can neither end a black hole without notifying both sides, nor
// reset an established connection. Links must survive both.
//
// Proxy, Path and Tape are safe for concurrent use.
//
// # Sample events
//
// LoadEvents reads events from an NDJSON file, or generates encyclopedia edits.
//
// Events vary enough to give realistic compression ratios. If the file has too few, they are repeated with different
// times, amounts and users. The same arguments always give the same events.
//
// A sequence is not safe for concurrent use. An unreadable file or a line that is not a JSON object ends it with an
// error that names the file and line.
package lab
