package logs

import (
	"cmp"
	"sync"

	"geomq/internal/sys"
)

// GateReason is a cause for blocking producers.
type GateReason int

// Reasons, in the order of precedence for reporting.
const (
	GateRemoved   GateReason = iota // the region was removed from the deployment
	GateDrained                     // the region is drained or draining
	GateDuplicate                   // a duplicate of this node holds the logs
	GateDisk                        // the disk is full
	GateReplicas                    // too few replicas are in sync
	GateRetention                   // messages that retention must keep would fill a disk
	reasons
)

// Gate blocks publishing to all logs of a region, or to one log.
type Gate struct {
	region  *Gate      // nil for the region's gate
	changed sys.Signal // signals that a reason was added or removed
	// ignoresDrain is set for a log that the region keeps writing while it is drained.
	ignoresDrain bool

	mu  sync.Mutex // guards why
	why [reasons]string
}

// NewGate returns an open gate for a region.
func NewGate() *Gate { return &Gate{changed: sys.NewSignal()} }

// Log returns a gate for one log, which is also closed while the region's gate is.
func (g *Gate) Log() *Gate { return &Gate{region: g, changed: g.changed} }

// OrderLog is like Log, but the gate stays open in a drained region, whose consumers continue.
func (g *Gate) OrderLog() *Gate { return &Gate{region: g, changed: g.changed, ignoresDrain: true} }

// Close blocks producers for a reason, with the explanation why. An empty why is equivalent to Open.
func (g *Gate) Close(r GateReason, why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.why[r] != why {
		g.why[r] = why
		g.Notify()
	}
}

// Open clears a reason.
func (g *Gate) Open(r GateReason) { g.Close(r, "") }

// For returns the explanation for a reason, or "" if it does not apply.
func (g *Gate) For(r GateReason) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.why[r]
}

// Why returns why producers are blocked, or "".
func (g *Gate) Why() string {
	if g.region == nil {
		return g.first(false)
	}
	return cmp.Or(g.region.first(g.ignoresDrain), g.first(false))
}

// first returns the explanation of the first reason that applies.
func (g *Gate) first(ignoreDrain bool) string {
	g.mu.Lock()
	why := g.why
	g.mu.Unlock()
	if ignoreDrain {
		why[GateDrained] = ""
	}
	return cmp.Or(why[:]...)
}

// Changed signals that logs may need to be fenced or unfenced. It supports one receiver.
func (g *Gate) Changed() <-chan struct{} { return g.changed }

// Notify signals Changed, for example after a log has been opened.
func (g *Gate) Notify() { g.changed.Notify() }
