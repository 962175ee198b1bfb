package rocketmq

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/geo/states"
)

const (
	clusterName = "geomq"
	// failoverSuffix follows a region's name in the name of the broker that accepts its sends during a failover.
	failoverSuffix = "+"
	// homeQueues is about how many queues a producer has in its home region, for the one in the next region.
	homeQueues = 128
	// failbackDelay is how long after a failback other regions still serve a region's consumers. Producers refresh their
	// routes every 30 s, and send to those regions until then.
	failbackDelay = 45 * time.Second
)

// routes tracks the listener that serves each region.
type routes struct {
	updating sync.Mutex
	current  atomic.Pointer[listeners] // nil before the first update
}

// listeners has the last known listener of each region.
type listeners map[geo.Region]listener

type listener struct {
	address   string
	announced bool // its node is in gossip, and ready
	running   bool // any node of its region is in gossip
	// changedAt is when the region's clients last had to move to another address, or to reconnect.
	changedAt time.Time
}

// update selects the announced listener of each region that has been running longest. All name servers thus select the
// same one, and a node that restarts does not take the clients of another.
func (r *routes) update(nodes []gossip.Node) {
	r.updating.Lock()
	defer r.updating.Unlock()
	previous, next := r.listeners(), listeners{}
	for region, last := range previous {
		next[region] = listener{address: last.address, changedAt: last.changedAt}
	}
	for _, node := range slices.SortedStableFunc(slices.Values(nodes), func(a, b gossip.Node) int { return b.Started.Compare(a.Started) }) {
		l := next[node.Region]
		l.running = true
		if node.RocketMQ != "" {
			l.address, l.announced = node.RocketMQ, true
		}
		next[node.Region] = l
	}
	for region, l := range next {
		last := previous[region]
		if last.address != "" && (l.address != last.address || l.announced != last.announced) {
			l.changedAt = time.Now()
			next[region] = l
		}
	}
	r.current.Store(&next)
}

func (r *routes) listeners() listeners {
	if current := r.current.Load(); current != nil {
		return *current
	}
	return nil
}

// broker is a broker in a route, with its numbers of readable and writable queues.
type broker struct {
	name, address string
	read, write   int
}

// brokers returns the route of a topic that has the given number of queues in each region.
//
// Producers hash keys over the writable queues, so a failover must not change their number or order. It moves a region's
// queues to the listener of the region that serves the log for it, which is where ordered groups expect those keys.
// accepting returns the replacement for a region that refuses the log's publishes, and otherwise that region.
func (l listeners) brokers(queues map[geo.Region]int, decided states.Table, home geo.Region, accepting func(geo.Region) geo.Region) (route []broker) {
	holders := slices.Sorted(maps.Keys(queues))
	regions := slices.DeleteFunc(slices.Clone(holders), func(r geo.Region) bool {
		return l[r].address == "" && l[decided.ServingRegion(r, holders)].address == ""
	})
	homeIndex := slices.Index(regions, home)
	for i, region := range regions {
		own := broker{name: string(region), address: l[region].address, read: queues[region], write: queues[region]}
		switch {
		case homeIndex < 0:
		case i == homeIndex:
			own.write *= max(homeQueues/own.write, 1)
		case i == (homeIndex+1)%len(regions):
			own.write = 1 // a failed send is retried here, instead of failing until the next refresh of the route
		default:
			own.write = 0
		}
		serving := accepting(decided.ServingRegion(region, holders))
		if address := l[serving].address; serving != region && address != "" && own.write > 0 {
			route = append(route, broker{name: own.name + failoverSuffix, address: address, write: own.write})
			own.write = 0
		}
		if own.address != "" && (decided.Of(region).State != states.Down || own.write > 0) {
			route = append(route, own)
		}
	}
	return route
}

// servesOwnClients reports whether a region's consumers need no messages from other regions' listeners.
func (l listeners) servesOwnClients(decision states.Decision) bool {
	own := l[decision.Region]
	if time.Since(own.changedAt) < 2*routeLifetime { // clients need a new route, and then a heartbeat
		return false
	}
	return own.announced && decision.State == states.Up && time.Since(decision.Since) > failbackDelay
}

// homeOf returns the region of a client: its zone if that names a region, or the region of its network, or "".
func homeOf(cfg *configs.Config, zone string, address netip.Addr) geo.Region {
	if slices.Contains(cfg.Regions, geo.Region(zone)) {
		return geo.Region(zone)
	}
	for region, networks := range cfg.RocketMQ.Networks {
		if slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(address.Unmap()) }) {
			return region
		}
	}
	return ""
}
