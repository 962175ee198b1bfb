// Package machine is the state machine of delayed messages and transactions.
//
//	var m machine.Machine
//	m.Take("us-east", 17, record) // every entry of every region's log, in offset order
//	for _, task := range m.Due(time.Now(), "us-east", 500) {
//		// execute the task, and append its outcome to this region's log
//	}
//
// Each region has a log with its clients' pending messages and with its records about any region's messages. Every region
// reads all of these logs. One region at a time executes the tasks of an origin: the origin itself, or its failover
// region.
// During a partition both may.
//
// # Guarantees
//
// The logs may be read in any interleaving, and entries may be repeated. Of a commit and a drop, the one that the executing
// region reads first wins. Due returns a task once, until Retry or Again puts it back.
//
// A message whose drop was confirmed is never delivered, provided that callers follow this protocol:
//
//   - Before publishing, append an Intent, read it back, and check that the message is still pending. Withdraw the intent
//     if the message was definitely not published.
//   - Before publishing for another origin, append a Claim, collect Quorum.Claimed witnesses, and read as far as they have.
//   - To confirm a drop, collect the Report of each region after it has appended Cancelled, and pass them to Quorum.Confirm.
//
// # Confirming a drop
//
// During a partition two regions may publish a message. The order of Intent and Cancelled in a region's own log decides
// whether that region may have done so. A drop therefore needs the reports of these regions:
//
//   - the origin, which may publish without asking;
//   - every region with an open claim;
//   - a majority of the log's regions. A claim is registered at half of them, so this majority knows of every valid
//     claim. If only an operator can fail a region over, neither the majority nor the witnesses of a claim are
//     required;
//   - all regions, if the producer has marked the message as a retry, because any of them may have a copy.
//
// A region is not required after geomq failover --force, or while it is unreachable after geomq failover --stopped. If
// a failover region is drained, it keeps its claim until it fails back, because its closed log cannot record the
// release.
//
// # Copies
//
// A producer's retries can leave copies of a message in several origins. A drop applies to all of them. To publish only
// one, a region does this with each due task:
//
//   - If it holds the entries of one of the Receipts, it appends Sent and publishes nothing. A copy's Sent record is not
//     enough, because it can be replicated before the message, whose region may then be lost.
//   - Otherwise it postpones publishing for as long as Yield says, which lets the preferred copy go first.
//
// The preference only avoids duplicates. If regions disagree about it, or the preferred copy is not published in time,
// each region publishes its own.
//
// # Recalling a RocketMQ message
//
// The sends of a RocketMQ message are not copies: each is published. A recall drops them all, but must spare a send that
// follows it, however the regions' clocks differ. It therefore finds them in two ways:
//
//   - Each reachable region reports its Sends, and the region that confirms the drop appends Cancelled for them.
//   - The Cancelled record of the recalled message has its Send, and drops every send that was not born later, whenever
//     that is read. This covers a client's failed attempts in a region that was unreachable.
//
// Only the drop of the recalled send is confirmed. Waiting for all regions would fail every recall while one is down.
//
// # Concurrency
//
// A Machine is not safe for concurrent use. It has no clock and does no I/O.
package machine
