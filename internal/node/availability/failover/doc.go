// Package failover implements a node's part in decisions about regions: which are down, drained or back, which region
// takes over meanwhile, and which regions belong to the deployment.
//
//	c := failover.New(failover.Deps{…})
//	go c.Run(ctx)           // evaluates regions, and votes for this one
//	c.Read(region, record)  // a record from a control log
//	reply := c.Handle(text, positions.Handle) // a direct message from another region
//
// The pure packages states and vote determine what to decide and who may decide it. A Controller feeds them events and
// executes their actions:
//
//   - An evaluator passes observations to the state machine of package states. The result is Decisions, which other
//     features read.
//   - A decider takes part in the votes about one region. Takeover, drain, failover and failback are claims on the same
//     target, so concurrent ones are serialised, and the later one replaces the earlier or becomes unnecessary.
//   - An operator's commands, such as Controller.Failover, wait for a majority and report their progress.
//   - Adding or removing a region is recorded, and then changes the running configuration of every node. A removal
//     takes effect once the voters have changed.
//
// The Registry stores membership changes on disk, because a node needs them before it reads any log.
//
// # Voting
//
// A node has one voter, which runs a poll for each target for which it votes or claims. The voter receives all input
// from other regions: records from their control logs, direct messages and heartbeats. A poll that starts later
// receives the records read so far. When a claim wins, its decider records the decision, which ends the claim. Masters
// hold leases, and are elected by package master instead.
//
// Each region's state has its own list of voters. With a shared list, decisions would wait for each other when several
// regions fail. The list for a removed region is kept up to date, so that it has voters if it is added again. Voters
// change one at a time, and a change waits until they have applied the previous one. Two membership operations within a
// second in different regions may block decisions while a third voter is down, but there are never two majorities.
//
// # Faults
//
// A node reports one of these faults to the other regions, which package states evaluates.
//
//   - It knows no leader of the region's control log that reaches a majority.
//   - As a master or slave, it does not hold the master's lease.
//   - It refuses producers because its storage is full.
//   - A write has failed, and the restarted broker has not yet reopened the control log and run for 3 s.
//   - Its disk is stalled; see package diskstall.
//   - One of the region's logs has been closed for 30 s, and the region has not failed over yet.
//
// # Drains
//
// A drain chooses its target last. It stops waiting for a region that fails, and hands over to the next one in the
// failover order. It is undone if none is left, or if the failure leaves one of its logs without a serving region.
//
// Only the node that votes can complete a drain. If that node finds its region draining but runs no drain, it records
// the cancellation, upon which all nodes of the region reopen their logs, and claims the failback.
//
// Each node closes the logs that it leads. If a node considered only its own start, it would reopen them after a crash
// while the others still report the region as drained. A drain therefore lasts while gossip lists a node of the region
// that started before it.
//
// # Membership
//
// Adding or removing a region writes a numbered record, so it needs no vote. These records override the configuration
// file, so a stale file reverts nothing. Supervisors follow the running configuration, and start and stop the tasks of
// each region and log. Each region then records that it has applied the change. The operation waits for these records.
//
// A region that fails together with half of the voters cannot be removed until it is back, if necessary on an empty
// disk. A removed region rejects publishes, deletions, and changes to groups and buckets. One that returns accepts no
// messages while it reaches no other region.
//
// # Rebuilding a region
//
// To replace untrusted disks, a region hands over its work, moves its files aside, and starts as after a disk loss. The
// files are kept because they may hold the last copy of an entry. If they are put back, entries that only they have
// move to the ledger.
//
// A running node could not rebuild its own logs, and would still read the bad disks. Copying into a second directory
// would need twice the space and a second startup path. Regions of several nodes are not supported, because the nodes
// would refill each other from the bad disks.
//
// Before a region sets its files aside or removes itself, it checks that other regions have its entries. If its copy of
// a log cannot be looked up, the operation fails as not ready. Only a log of which it has no copy is skipped.
//
// # Guarantees
//
// The decision with the highest term wins everywhere. Producers are blocked before other regions can learn that this
// one is drained. They are unblocked if the drain fails, even without a majority.
//
// The voter meets the requirements of package vote. Actions are executed in order. Records are written in order and
// never dropped during the life of the process, even across polls. A cancelled Decide returns before the next one
// starts.
//
// A membership change that Registry.Add has accepted survives a crash. It takes effect with Enforce. Until then
// the voters may not have changed, so a node that crashes restarts with the old membership. The latest change of each
// region wins.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. The node that leads the region's control log votes for the region, and the
// writes of a former leader are rejected. After a crash, a node resumes from the control log.
//
// The voter never waits for the disk or the network, and a crash loses only its direct messages. A membership change
// that cannot be saved yields an error and is discarded; it is read from a control log again later.
package failover
