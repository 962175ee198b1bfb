// Package failover implements a node's part in decisions about regions: which are down, drained or back, which region
// takes over meanwhile, and which regions belong to the deployment.
//
//	c := failover.New(failover.Deps{…})
//	go c.Run(ctx)           // evaluates regions, and votes for this one
//	c.Read(region, record)  // a record from a control log
//	reply := c.Handle(text) // a direct message from another region
//
// The pure packages states and vote determine what to decide and who may decide it. A Controller feeds them events and
// executes their actions:
//
//   - An evaluator passes observations to the state machine of package states. The result is Decisions, which other
//     jobs read.
//   - A decider takes part in the votes about one region. Takeover, drain, failover and failback are claims on the same
//     target, so concurrent ones are serialised, and the later one replaces the earlier or becomes unnecessary.
//   - Commands are an operator's requests. They wait for a majority and report their progress.
//   - Adding or removing a region is recorded, and then causes a rolling restart with the new configuration. Every
//     voter learns the new set of voters first.
//
// # Guarantees
//
// The decision with the highest term wins everywhere. Producers are blocked before other regions can learn that this
// one is drained. They are unblocked if the drain fails, even without a majority.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use. The node that leads the region's control log votes for the region, and the
// writes of a former leader are rejected. After a crash, a node resumes from the control log.
//
// Package membership stores the membership changes that add and remove regions. A node needs them before it reads any log.
//
// # Guarantees
//
// A change that Add has accepted survives a crash. It takes effect at the first start after Enforce. Until then the
// voters may not have changed, so a node that crashes restarts with the old membership. The latest change of each
// region wins.
//
// # Concurrency and failure
//
// A Registry is safe for concurrent use. A change that cannot be saved yields an error and is discarded; it is read
// from a control log again later.
//
// Package votes drives the state machines of package vote: it feeds them events and executes their actions.
//
// # Use
//
// A party has one Voter, and runs a Poll for each target for which it votes or claims. The Voter receives all input
// from other parties: records from their control logs (Read), direct messages (Receive) and heartbeats (Heard). A Poll
// that starts later receives the records read so far.
//
// When a claim wins, Decide records the decision, which ends the claim. The decision with the highest term wins.
// Masters, which hold leases, are elected by package election instead.
//
// # Guarantees
//
// The package meets the requirements of package vote. Actions are executed in order. Records are written in order and
// never dropped during the life of the process, even across Polls. A cancelled Decide returns before the next one
// starts.
//
// # Concurrency and failure
//
// All methods are safe for concurrent use and never wait for the disk or the network; Transport and Work state their
// own requirements. A crash loses only direct messages, and the next process resumes from the control log.
package failover
