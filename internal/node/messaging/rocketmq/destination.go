package rocketmq

import (
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/states"
)

// destination returns the region that must store the messages for origin's broker, or "" if they must wait.
func (s *Server) destination(origin geo.Region, log configs.Log) geo.Region {
	serving := s.servingRegion(origin, log)
	if serving == "" {
		return ""
	}
	return s.acceptingRegion(serving, &log, false)
}

// refusal is Node.Refusal, except that a draining region accepts messages until it has moved its other clients.
func refusal(node Node, region geo.Region, log *configs.Log) string {
	why := node.Refusal(region, log)
	if why != "" && node.States().Of(region).State == states.Draining {
		return ""
	}
	return why
}

// acceptingRegion returns serving, unless that refuses a log's publishes and another region accepts them. It then returns
// the first such region in the failover order.
//
// A region that is cut off cannot tell whether the others are running, but its clients may well reach them. If forClient
// is set, it therefore assumes that they accept the publishes, provided that they are enough to confirm each other.
func (s *Server) acceptingRegion(serving geo.Region, log *configs.Log, forClient bool) geo.Region {
	node := s.cfg.Node
	key := outboxKey{log.Name, serving}
	refuses := refusal(node, serving, log) != ""
	if !refuses && !s.diversions.active(key) {
		return serving
	}
	cfg := node.Config()
	decided := node.States()
	silent := node.Silent()
	var unreachable []geo.Region
	for _, next := range cfg.Placement().FailoverOrder(serving, cfg.Regions) {
		state := decided.Of(next.Region).State
		inService := state == states.Up || state == states.Suspect
		hasListener := s.routes.listeners()[next.Region].address != ""
		if !inService || !hasListener || node.Refusal(next.Region, log) != "" {
			continue
		}
		if slices.Contains(silent, next.Region) {
			unreachable = append(unreachable, next.Region)
			continue
		}
		if refuses {
			s.diversions.extend(key, cfg.Failover.HomeAfter)
		}
		return next.Region
	}
	if refuses && forClient && len(unreachable) > log.Confirm.Regions {
		return unreachable[0]
	}
	return serving
}

// diversions delays the return of sends to a region that has refused them. A backlog disappears as soon as they go
// elsewhere, so they would otherwise alternate between two regions. The zero value is ready to use.
type diversions struct {
	until sync.Map // time.Time by outboxKey
}

func (d *diversions) extend(key outboxKey, period time.Duration) {
	d.until.Store(key, time.Now().Add(period))
}

func (d *diversions) active(key outboxKey) bool {
	until, known := d.until.Load(key)
	return known && time.Now().Before(until.(time.Time))
}

// servingRegion is like destination, but considers only the states of regions.
func (s *Server) servingRegion(origin geo.Region, log configs.Log) geo.Region {
	node := s.cfg.Node
	decided := node.States()
	// The client still has the route from before origin's failback. Stored here, its messages would have no order with
	// those that it sends to origin after its next refresh.
	if origin != s.region && decided.Of(origin).State == states.Up {
		return origin
	}
	serving := decided.ServingRegion(s.region, log.Regions)
	decision := decided.Of(serving)
	if decision.State != states.Draining {
		return serving
	}
	if serving == s.region && !node.Drained() { // a drain moves other clients before it closes the logs
		return serving
	}
	if s.drain.elapsed(decision) < drainHold {
		return ""
	}
	for _, next := range slices.Concat([]geo.Region{node.Successor(serving)}, slices.Sorted(slices.Values(log.Regions))) {
		if slices.Contains(log.Regions, next) && decided.Of(next).State == states.Up {
			return next
		}
	}
	return serving // no other region has the log
}

// drainTimer measures how long sends have been waiting for a drain. The zero value is ready to use.
type drainTimer struct {
	mu    sync.Mutex
	began map[geo.Region]drainStart
}

type drainStart struct {
	term uint64
	at   time.Time
}

// elapsed returns the time since its first call for a decision.
func (d *drainTimer) elapsed(decision states.Decision) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.began == nil {
		d.began = map[geo.Region]drainStart{}
	}
	if d.began[decision.Region].term != decision.Term {
		d.began[decision.Region] = drainStart{decision.Term, time.Now()}
	}
	return time.Since(d.began[decision.Region].at)
}
