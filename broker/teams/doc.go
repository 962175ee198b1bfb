// Package teams gives each team its own account on the embedded server, with access to logs according to its rights.
//
//	t := teams.New(server, clustered, list)
//	err := t.Install(s) // before s starts
//	err = t.Serve(conn, streams) // handles their requests
//	err = t.Set(changed) // at run time
//
// # Rules
//
// Permissions cannot isolate users within one account, because JetStream publishes on a client's behalf without
// checking them. A team's users therefore have their own account, in which they share subjects, streams, buckets and
// object stores. Streams with "@" in their names are logs, which are in the logs' account and are reached as follows:
//
//   - Publishing: the team's account imports only the topics that the team may write.
//   - JetStream API: all requests go to the agent (requests.go), which executes them for the team or passes them to
//     package own.
//   - Fetches and acks: the agent relays them (relay.go) if the team may use the stream and the consumer.
//   - Deliveries and responses: the logs' account publishes them below the team's prefix, whatever the reply subject,
//     and the server delivers them in the team's account.
//
// A consumer that team shop creates on a log as "reader" is stored as "shop@reader".
//
// Read-only users share the implicit team users.Readers, which reads every log, imports no topic and cannot create
// streams.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. A stopped server loses its accounts but not their streams, and Install
// recreates the accounts. Clients repeat requests that are lost.
package teams
