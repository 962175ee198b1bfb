// Package groups runs consumer groups: their JetStream consumers on this node's logs, the assignment of each log to a
// region, dead-lettering, and the admin operations on groups.
//
//	c := groups.New(groups.Deps{…})
//	go c.Run(ctx)       // syncs group positions with other regions
//	go c.Work(ctx, log) // for each log, while this node leads it
//
// The pure package geo/group decides the next step for a consumer, Positions holds the shared state, and a Coordinator
// executes the steps on the broker. One goroutine on a log's leader serves all groups of that log. If two run at once,
// a message may be processed twice, but is never skipped.
//
// A handover carries the pending messages to the next region, and members' replies are forwarded to it.
//
// A message that a producer resent in another region is stored in two origins' logs under the same key. The Coordinator
// finds such duplicates, so that a group can skip them.
//
// # Positions
//
// Positions stores the definitions of consumer groups and their progress in all regions.
//
// Definitions come from the control logs. Progress comes from the local consumers (Report) and from the updates of
// other regions (Handle). Duplicate and late updates are harmless. Positions is safe for concurrent use. It is saved to
// a file and loaded at startup; unsaved progress is received again from other regions, or the messages are processed
// again.
//
// Tombstones expires deleted groups once every region has reported that it knows of their deletion.
package groups
