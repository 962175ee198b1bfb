package queues

import (
	"sync"

	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// known holds the newest known generations and their progress.
type known struct {
	mu     sync.Mutex // guards the fields below
	newest map[logOf]logs.Generation
	// By own log, the newest generation that all queues have reached (whole), that the inactive queues are prepared for
	// (ready), and that producers are routed to (routed).
	whole, ready, routed map[geo.LogName]uint64
}

// logOf identifies a log at one origin.
type logOf struct {
	log    geo.LogName
	origin geo.Region
}

func newKnown() known {
	return known{
		newest: map[logOf]logs.Generation{}, whole: map[geo.LogName]uint64{}, ready: map[geo.LogName]uint64{}, routed: map[geo.LogName]uint64{},
	}
}

func (k *known) of(log geo.LogName, origin geo.Region) (logs.Generation, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	g, ok := k.newest[logOf{log, origin}]
	return g, ok
}

// put stores next if it is newer, and reports whether it was.
func (k *known) put(origin geo.Region, next logs.Generation) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	at := logOf{next.Log, origin}
	if g, ok := k.newest[at]; ok && g.Number >= next.Number {
		return false
	}
	k.newest[at] = next
	return true
}

// set stores next unconditionally.
func (k *known) set(origin geo.Region, next logs.Generation) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.newest[logOf{next.Log, origin}] = next
}

func (k *known) isComplete(log geo.LogName, number uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return number == 0 || k.whole[log] >= number
}

func (k *known) setComplete(log geo.LogName, number uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.whole[log] = max(k.whole[log], number)
}

func (k *known) setReady(log geo.LogName, number uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.ready[log] = number
}

func (k *known) isReady(log geo.LogName, number uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return number == 0 || max(k.ready[log], k.whole[log]) >= number
}

// route switches producers to a generation's queues if they are ready, and reports whether it did. Until then producers
// use the previous generation.
func (k *known) route(log geo.LogName, number uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	routed, open := k.routed[log]
	if open && routed < number && max(k.ready[log], k.whole[log]) < number {
		return false
	}
	k.routed[log] = number
	return true
}

// routedBefore reports whether producers are still routed to an earlier generation.
func (k *known) routedBefore(log geo.LogName, number uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	routed, open := k.routed[log]
	return open && routed < number
}

// resetRoutes clears all routes.
func (k *known) resetRoutes() {
	k.mu.Lock()
	defer k.mu.Unlock()
	clear(k.routed)
}
