// Package placement maintains the copies of a region's logs, and their leaders, on the brokers of a cluster.
//
// A Reconciler checks that there are enough copies, and describes them and their leaders.
//
// A Balancer transfers leaderships between the brokers of a region. A broker that leads more than its share
// transfers some, and one that is drained, out of disk space or stopping transfers all.
//
//	b := placement.NewBalancer(placement.BalancerDeps{…})
//	go b.Run(ctx)
//	b.Leave() // before the broker stops
//
// Leadership goes only to brokers whose nodes are ready and have free disk space. A drain lasts until it is undone or
// the node restarts. Leadership that was not transferred is taken over a second after the broker stops.
//
// A Remover shrinks a cluster in two operations. The first moves the copies of a running broker, and the second removes it once it
// has stopped. A running broker can get new streams at any time, so only the second can prove that no stream depends on it.
//
// # Concurrency and failure
//
// All types are safe for concurrent use.
//
// While brokers do not respond, their last reported state is used.
package placement
