// Package handover transfers stream leadership between the brokers of a region. A broker that leads more than its share
// transfers some, and one that is drained, out of disk space or stopping transfers all.
//
//	b := handover.New(handover.Deps{…})
//	go b.Run(ctx)
//	b.Leave() // before the broker stops
//
// Leadership goes only to brokers whose nodes are ready and have free disk space. A drain lasts until it is undone or
// the node restarts. Leadership that was not transferred is taken over a second after the broker stops. A Balancer is
// safe for concurrent use.
package handover
