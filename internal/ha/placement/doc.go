// Package copies maintains the copies of a region's logs on its brokers: it checks that there are enough, that they are
// complete, and that they have a leader.
//
// # Failure
//
// After disk corruption, JetStream serves a copy as if it were complete. A Reconciler compares this broker's copies
// with their leaders'. A copy that is missing entries is fetched again, which requires a broker restart (see TakeDue).
// While brokers do not respond, their last reported state is used.
//
// All types are safe for concurrent use.
//
// Package handover transfers stream leadership between the brokers of a region. A broker that leads more than its share
// transfers some, and one that is drained, out of disk space or stopping transfers all.
//
//	b := placement.NewBalancer(placement.BalancerDeps{…})
//	go b.Run(ctx)
//	b.Leave() // before the broker stops
//
// Leadership goes only to brokers whose nodes are ready and have free disk space. A drain lasts until it is undone or
// the node restarts. Leadership that was not transferred is taken over a second after the broker stops. A Balancer is
// safe for concurrent use.
package placement
