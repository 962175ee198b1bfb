package node

import (
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/peers"
)

// features lists everything that operations must consult. TestEveryFeatureIsRegistered fails if a component is
// missing.
func (c *components) features(remote *peers.Peers, users *settings.Users) []lifecycle.Feature {
	return []lifecycle.Feature{
		c.groups,
		c.groups.Dead,
		delayed.Lifecycle{Scheduler: c.delayed, Peers: remote},
		delayed.Lifecycle{Scheduler: c.delayed, Peers: remote, Transactions: true},
		c.buckets,
		c.views,
		c.clientStreams,
		settings.Lifecycle{Users: users},
		logadmin.Lifecycle{},
		c.confirmations,
		c.losses,
	}
}
