// Package confirmations implements the log option confirm: a producer receives its acknowledgement only after other
// regions have stored the message. docs/design/confirm.md has the rationale.
//
//	s := confirmations.New(confirmations.Deps{…})
//	brokerConfig.Confirmer = s.Confirmer // the broker passes it every acknowledgement
//	sources.Progress = s.Progress        // links report how far each replica is
//	go s.Run(ctx, conn)                  // on every node
//	go s.Lead(ctx, log)                  // for each log, while this node writes it
//
// A tracker is the state machine of one CommitLog. It holds the acknowledgements in their order of arrival, and releases
// them as the replicas advance. Every broker of a cluster has one and receives the replicas' positions, because any of
// them can become the leader at any moment.
//
// # Guarantees
//
//   - An acknowledgement is released only if enough regions have reported its offset within the last three heartbeats.
//     A timeout produces an error, never an acknowledgement.
//   - The exception is asynchronous operation. It begins only after its event is in the control log, and ends with
//     the leadership, so that the next leader must report it again.
//   - RPO 0 is reported only after enough regions have reached the offset at which the log ended when this node began
//     to hold its acknowledgements.
//
// # Concurrency and failure
//
// All exported methods are safe for concurrent use. Held acknowledgements exist only in memory. If they are lost with
// their broker, the producers time out and retry.
package confirmations
