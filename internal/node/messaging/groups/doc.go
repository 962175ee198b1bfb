// Package groups runs consumer groups: their consumers on this node's logs, the assignment of each log to a
// region, dead-lettering, and the admin operations on groups.
//
//	c := groups.New(groups.Deps{…})
//	go c.Run(ctx)               // syncs group positions with other regions
//	go c.Tombstones.Run(ctx)    // expires deleted groups
//	go c.RecordCopyWindows(ctx) // tells other regions of a short dedupe_window
//	go c.Work(ctx, log)         // for each log, while this node leads it
//
// The pure package geo/group decides the next step for a consumer, Positions holds the shared state, and a Coordinator
// executes the steps on the broker. One goroutine on a log's leader serves all groups of that log. If two run at once,
// a message may be processed twice, but is never skipped.
//
// worker.go has that goroutine's loop, and lists the consumers. reconcile.go reconciles one group in four phases: remove,
// prepare, observe and advance. idle.go decides which groups a round skips. stall.go reports problems and stuck groups.
//
// Operators change groups through Operations, and the clients of virtual streams through Applications.
//
// A handover carries the pending messages to the next region, and members' replies are forwarded to it.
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
// positions_changes.go reduces long positions to their changes. history.go resets a part whose position belongs to another
// history of its log.
//
// Tombstones expires deleted groups once every region has reported that it knows of their deletion.
//
// A node appends changes to groups.journal, so idle groups cost no writes. It replaces groups.json at shutdown, and
// when the journal has become as large. It syncs the writes that contain definitions. While thousands of positions change, it saves
// them only every 3 s.
//
// # Starts
//
// If an origin could not report where a new group starts, only the time is known. The assigned region then keeps the
// consumer paused, and adds older messages to the position as they arrive (see logs.Log.Locate). A slow clock at the
// origin can cause skips only until that search ends. The result is replicated with the position.
//
// A region applies a reset when it receives it, and its members continue at the old position until then.
//
// # Handover
//
// The assigned region pauses its consumer, and passes up to 10,000 pending messages on with the assignment, so it need
// not wait for messages in flight. The next region restores them and drops the list. Replicating the list all the time
// would also cover unplanned failovers, but would add it to every update.
//
// The assigned region applies a forwarded acknowledgement only if the message is pending there. Adding it to the
// position directly could skip a message after a reset. If a forwarded acknowledgement is lost, the message is
// redelivered after its ack wait.
//
// If the group is an orderly RocketMQ consumer, the handover waits up to 5 s
// for messages in flight. The rest are redelivered, and their delivery counts restart. A drain also waits up to 5 s for
// the acknowledgements of members that stay connected to the region.
//
// # Duplicates across origins
//
// A cursor calls Coordinator.SkipCopy for a message for which the log's index has candidates. The answer rests on the
// evidence that is replicated with the positions (dedupe.Evidence), and on a comparison of both entries. Before a consumer
// starts, its worker waits up to 10 s for the messages that the group has processed in other origins' logs. It waits 2 s if
// their region is down and no other holder is sending them.
//
// # Adopting a durable consumer
//
// The node that leads a part pauses the client's consumer, and writes its position to the control log. Only then does
// it convert the consumer in place, or delete it if a group cannot keep its settings. Converting is preferred,
// because a deletion may terminate clients. Adoption is refused while a region is down, because the failover region
// would process that region's log from the beginning.
//
// A new group gets the filter, ack wait, backoff, max deliver and max ack pending of the newest consumer, within the
// limits of groups. A team's consumer is always replaced. The messages that a replaced consumer has not acknowledged
// within 5 s of its pause are delivered again.
//
// A region that fails during an adoption converts its consumers when it returns. Until then, a new group continues on
// that region's log at the ack floor that the plan showed.
package groups
