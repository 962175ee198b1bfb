// Package lifecycle is the contract between the features that build on logs and the operations that change regions and
// logs. An operation knows no feature: it describes itself as an Operation and asks the Registry.
//
//	err := features.Check(ctx, op)     // before the first change: refuses losses that were not accepted
//	err = features.Confirm(ctx, s, op) // before the irreversible step: waits, checks again, records losses
//	features.Describe(ctx, s, op)      // for an operation that loses nothing: only lists consequences
//
// A feature implements Feature in the file lifecycle.go of its package, and Definer too if it keeps state in control
// logs. TestEveryFeatureIsRegistered in package node fails for a feature's package that is neither
// registered nor listed as infrastructure, and for a feature that this comment omits.
//
// An operation reports its progress to the operator through Steps.
//
// A removed region's control log is no longer replicated. The removal therefore waits until the other regions have that
// log, and each of them copies the records of every Definer into its own control log. With --lost, definitions that
// reached no other region are lost.
//
// # Guarantees
//
// A feature that cannot assess an operation counts as losing something. An accepted loss is in the control log before
// Confirm returns.
//
// # Concurrency
//
// All methods are safe for concurrent use once the features are registered.
//
// # What operations do to each feature
//
// Below, "refused" means refused without --accept-loss, and an asterisk marks an effect that the plan lists. An
// operation that is not named has no effect. Accepting a loss in region remove deletes nothing.
//
// A restart without a log cannot be refused. After a reload of the new file, geomq status names what the restart would
// abandon, and afterwards it lists the retired logs. A reload that removes a region from a log records what it abandons
// as an event. Neither deletes anything, and work resumes if the configuration is reverted.
//
// The feature "groups":
//
//   - region add starts the groups with the scope everywhere there*, and region drain hands the groups over.
//   - region remove waits for the backlog and the retries*. New and reset groups still read the region's messages.
//   - region rebuild --set-aside and restore --rejoin fetch the positions. log repair recreates the consumers*.
//   - After log retire, groups finish the backlog. After log remove, their definitions stay.
//   - Groups skip the entries that log purge and log delete remove*. After log queues, a backlog may lose its order*.
//   - During link pause, groups get no new messages in that region*.
//   - If a region leaves a log, groups continue in another region. A restart without the log abandons the backlog.
//   - A recreated group starts over. On a recreated log, the offsets continue.
//
// The feature "dead-letters":
//
//   - They are replicated to an added region, and follow the log's retention and regions at a reload.
//   - They cannot be republished after region drain* or log retire*, and cannot be retried after a region leaves the
//     log.
//   - region remove is refused. region rebuild --set-aside, log repair and restore --rejoin fetch them.
//   - They stay in the -DLQ log after log remove*, and after log purge and log delete unless that log is named.
//   - During link pause their list lags. After a restart without the log they are not listed.
//   - They are listed under a recreated group.
//
// The features "delayed-messages" and "transactions":
//
//   - They are replicated to an added region, and region drain hands them over.
//   - region remove waits for those that are due soon*, and is refused if there are others.
//   - region rebuild --set-aside and restore --rejoin fetch them, and log repair reads them again*.
//   - log retire holds them until --undo*. After log remove they stay in the -LATER log*, and are delivered if the log
//     is recreated.
//   - log purge --subject removes the matches. Trimming the -LATER log or deleting an outcome is refused.
//   - After log queues they are delivered to the new queues. link pause does not pause the -LATER log.
//   - Changing the option later needs a restart. They are not delivered after a restart without the log or that option,
//     or after a region leaves the log.
//
// The feature "buckets":
//
//   - They are replicated to an added region. region drain makes those that have their home there read-only*.
//   - region remove is refused if a bucket has its home there. A bucket without a home can still be moved with --lost.
//   - After region rebuild --set-aside they are read-only until they are fetched*. log repair rebuilds them*.
//   - restore --rejoin fetches them, and rebuilds them after a truncation.
//   - log retire, log purge and log delete are not allowed on a bucket's log.
//   - During link pause, reads in that region are stale*, and a move to it is refused.
//   - The revisions of a recreated bucket continue.
//
// The feature "views":
//
//   - They merge an added origin and new queues, and keep the messages of a removed region.
//   - region rebuild --set-aside rebuilds them with new offsets*. log remove removes them until the log is recreated.
//   - After log repair they keep what they have merged*, even entries that move to the ledger.
//   - They follow log purge and log delete, lag during link pause, and catch up after restore --rejoin.
//   - A reload builds or removes them.
//
// The feature "client-streams":
//
//   - After region drain they stay in the region*.
//   - region remove is refused, except with --lost. region rebuild --set-aside is refused.
//   - After log repair, those that have the log as a source store it again*.
//   - A reload applies own.max_bytes. After restore --rejoin they are as old as the backup.
//
// The feature "users":
//
//   - For region add, the operator must copy the users file*. A backup contains it.
//   - For region drain, region remove and region rebuild --set-aside, the users must exist in the other regions*.
//
// The feature "purges" carries the pending purges of a removed region over. log purge and log delete have the effects
// above even if the origin is down or removed. The feature "confirm" keeps no data, and lists the effects on logs that
// need the confirmations of a region; see docs/confirm.md. The feature "losses" carries the acceptances of possible losses
// over from a removed region.
package lifecycle
