package peers

import (
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
)

// Gossip lets components refer to gossip before it has started. It starts last, because it advertises the node's
// endpoints. Members is nil until then, and is set before any component runs.
type Gossip struct{ *gossip.Members }

// Decisions provides the decided region states, and a channel that is closed when they change.
type Decisions interface {
	Now() (states.Table, <-chan struct{})
}

// Reachability lists the regions that do not respond.
type Reachability interface {
	Silent() []geo.Region
}

// Regions provides the region states on which a feature may act.
type Regions interface {
	Reachability
	// States returns the decided states, and a channel that is closed when they change.
	States() (states.Table, <-chan struct{})
}
