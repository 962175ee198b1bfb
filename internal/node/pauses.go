package node

import (
	"slices"

	"geomq/broker/log/pause"
	"geomq/broker/store/publish"
	"geomq/geo"
)

func (n *Node) newPauseGuard() *pause.Guard {
	self := n.cfg.Region
	return pause.NewGuard(pause.Config{
		// Other regions count from the last heartbeat, which may precede the pause by half a second.
		Threshold: n.cfg.Failover.DownAfter * 2 / 3,
		Others: func() []geo.Region {
			return slices.DeleteFunc(n.config().Sites(), func(r geo.Region) bool { return r == self })
		},
		FailedOver: func() bool { return n.metadata.decisions.Of(self).StandIn != self },
		Log:        n.log,
	})
}

// confirmer returns what decides when the producers of a log receive their acknowledgements, or nil if it has none in this region.
func (c *components) confirmer(id geo.CommitLog) publish.Confirmer {
	confirmer := c.confirmations.Confirmer(id)
	if confirmer == nil {
		return nil
	}
	return c.pauses.Protect(id, confirmer)
}
