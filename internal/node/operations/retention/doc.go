// Package retention keeps a log's limits from removing messages that are still needed.
//
//	s := retention.New(retention.Deps{…})
//	go s.Run(ctx)
//	go s.Watch(ctx, log, groups, replicas) // for each log, while this node leads it
//	first := min(due, s.Permit(id, due))   // before each trim
//
// The storage engine, a replica without its origin, and a log of delayed messages each decide which entries are due, and ask
// Permit. Watch then asks each Source which messages it needs, and permits the offsets before the first of them. A log within its
// limits therefore costs nothing, and one that nobody watches loses nothing. Only retention.hard and control logs bypass this.
//
// A replica follows its origin's first offset, so the origin decides for all regions. It knows of a group, or of a reset,
// once that record has been replicated.
//
// # Holds
//
// A hold is a need for messages that have been due for holdGrace. The status reports it, with the command that releases it.
//
// A held log refuses its producers once its overdue messages are as large as the room that is left, which is the free space above
// disk.stop_replicas. Held messages thus take about half of the room, and the other logs keep the rest. The replicas grow too, so
// the smallest room among the log's regions counts. A node records its room in the control log once its disk is half full.
//
// # Restores
//
// A restored data directory has a mark, which the node replaces with a record in the region's control log. All logs of the region
// are held until an operator releases them.
//
// All methods are safe for concurrent use.
package retention
