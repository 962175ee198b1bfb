// Package groups runs consumer groups: their JetStream consumers on this node's logs, the assignment of each log to a
// region, dead-lettering, and the admin operations on groups.
//
//	c := groups.New(groups.Deps{…})
//	go c.Run(ctx)       // syncs group positions with other regions
//	go c.Work(ctx, log) // for each log, while this node leads it
//
// The pure package geo/group decides the next step for a consumer, positions.Table holds the shared state, and a
// Coordinator executes the steps on the broker. One goroutine on a log's leader serves all groups of that log. If two
// run at once, a message may be processed twice, but is never skipped.
package groups
