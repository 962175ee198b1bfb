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
package failover
