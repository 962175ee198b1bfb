// Package gate controls what the ordinary clients of one server can reach: which topics they may publish to, which
// queue of a log receives a message, which streams they may read, and whether group members must wait.
//
//	g := gate.New(cfg)
//	err := g.Install(s, func() { current = s }) // before s starts
//	err = g.Shut(topics)
//	err = g.Admit(topics)
//
// # Rules
//
// Everything is implemented with the server's subject mappings. A Gate outlives its servers, and installs its current
// state in each new one before the first client connects. It does not block messages that JetStream publishes on a
// client's behalf; a log's fence does.
//
// # Concurrency
//
// A Gate is safe for concurrent use and serializes changes. A Shut takes effect either before Config.Permit is called
// or after clients have been admitted.
package gate
