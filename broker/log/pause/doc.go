// Package pause keeps a node from acknowledging publishes after a pause of its process, until it knows whether its region has
// failed over meanwhile. A producer that got such an acknowledgement would continue in the failover region, and an ordered
// group would receive that message after the producer's later ones.
//
//	g := pause.NewGuard(cfg)
//	confirmer = g.Protect(log, confirmer) // the broker passes it every acknowledgement
//	go g.Run(ctx)
//	g.Answered(region, askedAt)           // for each reply from another region
//
// Run moves a deadline forward four times a second. After a pause, a publish may be handled before Run is scheduled, so each
// acknowledgement compares the clock with that deadline. That costs one reading of the clock and one atomic load.
//
// # After a pause
//
// Messages are stored as usual, and their acknowledgements are held until one of these happens:
//
//   - Every other region and witness has answered a request that was sent after the pause, or 2 s have passed. The
//     acknowledgements are then sent in order. Messages from other regions do not count, because they may have waited in a socket.
//   - The node learns that its region has failed over. The held acknowledgements are replaced with jserr.FailedOver. For 2 s, in
//     which gateways learn of it too, further publishes are refused with jserr.Paused. After that the region accepts
//     publishes again, like any that is returning, because some producers have no other address.
//
// A Guard is safe for concurrent use. It holds nothing while Run is not running.
package pause
