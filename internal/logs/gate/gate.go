// Package gate tracks the reasons for which publishing to a region's logs is blocked.
//
//	region := gate.New()
//	log := region.Log()
//	region.Close(gate.Disk, "the disk is full")
//	log.Why() // the disk is full
//	region.Open(gate.Disk)
//
// Each component closes and opens the gate for its own reason, independently of the others. Publishing resumes when no
// reason remains. The goroutine that fences logs waits on Changed.
//
// A Gate is safe for concurrent use. It is not persisted: after a restart, components close it again before logs are
// opened.
package gate

import (
	"cmp"
	"sync"
)

// Reason is a cause for blocking producers.
type Reason int

// Reasons, in the order of precedence for reporting.
const (
	Removed  Reason = iota // the region was removed from the deployment
	Drained                // the region is drained or draining
	Rival                  // a duplicate of this node holds the logs
	Disk                   // the disk is full
	Replicas               // too few replicas are in sync
	reasons
)

// Gate blocks publishing to all logs of a region, or to one log.
type Gate struct {
	region  *Gate         // nil for the region's gate
	changed chan struct{} // signals that a reason was added or removed

	mu  sync.Mutex // guards why
	why [reasons]string
}

// New returns an open gate for a region.
func New() *Gate { return &Gate{changed: make(chan struct{}, 1)} }

// Log returns a gate for one log, which is also closed while the region's gate is.
func (g *Gate) Log() *Gate { return &Gate{region: g, changed: g.changed} }

// Close blocks producers for a reason, with the explanation why. An empty why is equivalent to Open.
func (g *Gate) Close(r Reason, why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.why[r] != why {
		g.why[r] = why
		g.Notify()
	}
}

// Open clears a reason.
func (g *Gate) Open(r Reason) { g.Close(r, "") }

// For returns the explanation for a reason, or "" if it does not apply.
func (g *Gate) For(r Reason) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.why[r]
}

// Why returns why producers are blocked, or "".
func (g *Gate) Why() string {
	if g.region != nil {
		if why := g.region.Why(); why != "" {
			return why
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return cmp.Or(g.why[:]...)
}

// Changed signals that logs may need to be fenced or unfenced. It supports one receiver.
func (g *Gate) Changed() <-chan struct{} { return g.changed }

// Notify signals Changed, for example after a log has been opened.
func (g *Gate) Notify() {
	select {
	case g.changed <- struct{}{}:
	default:
	}
}
