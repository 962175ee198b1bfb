// Package inventory lists the logs that the brokers of a cluster hold.
//
//	logs, err := v.CommitLogs(ctx) // as last reported by their leaders
//	copies, err := v.OwnCopies() // from this broker's local files
//
// No call waits for a dead broker. A log whose leader does not respond is listed with its last known state. An
// Inventory is safe for concurrent use.
//
// Package isolation protects logs while a broker starts. It hides subjects that clients of other brokers must not reach
// yet, and keeps the broker out of the elections of logs whose newest entries it may have lost.
//
//	i, err := cluster.NewIsolation(cfg) // before the first server starts
//	err = i.Hide(opts) // before each start
//	restart, err := i.Join(ctx, api, held) // once JetStream responds
//
// No state is persisted. A broker that dies partway is isolated again at its next start.
//
// Package leads transfers a broker's Raft leaderships, of streams, consumers and the meta group, to other brokers.
// [Reports] tracks the leader and end of each log without API requests.
//
//	l := cluster.NewLeaderships("us-east-1", api)
//	err := l.HandOver(ctx, fit, progress) // before the broker stops
//	moved, err := l.EvenOut(ctx, fit) // while all brokers are up
//
// A leadership goes to the caught-up broker with the fewest. Producers may see a rejection or two, but lose nothing.
// The cluster's election has the final say, so each call queries the current leaders.
//
// Package placement reports and changes which brokers of a cluster store a CommitLog.
//
//	l := cluster.NewPlacement(cfg)
//	err := l.Move(ctx, "us-east-2")                 // the only copy
//	err = l.MoveCopy(ctx, "us-east-1", "us-east-2") // one of several
//	err = l.KeepCopies(ctx, 3)
//
// Producers and readers continue during a change, and a log's seals move with it. Each call waits until the copies are
// complete, and resumes an interrupted change.
package cluster
