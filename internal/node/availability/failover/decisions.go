package failover

import (
	"maps"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/sys"
)

// Decisions holds the region states that this node knows. In the zero value nothing is decided, so every region serves
// its own work.
type Decisions struct {
	mu      sync.Mutex // guards the fields below
	table   states.Table
	changed sys.Notifier // notified when table is replaced
}

// Now returns an immutable table, and a channel that is closed when it is replaced.
func (d *Decisions) Now() (states.Table, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.table, d.changed.Receive()
}

// Of returns the state of one region.
func (d *Decisions) Of(region geo.Region) states.Decision {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.table.Of(region)
}

// Apply stores a decision unless a later one is known.
func (d *Decisions) Apply(decision states.Decision) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if before, ok := d.table[decision.Region]; ok && (before == decision || before.Term > decision.Term) {
		return
	}
	next := maps.Clone(d.table)
	if next == nil {
		next = states.Table{}
	}
	next[decision.Region] = decision
	d.replace(next)
}

// retain drops the states of all other regions. All nodes then agree about a removed region, whenever they started.
func (d *Decisions) retain(regions []geo.Region) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := maps.Clone(d.table)
	maps.DeleteFunc(next, func(region geo.Region, _ states.Decision) bool { return !slices.Contains(regions, region) })
	d.replace(next)
}

// replace requires mu to be held.
func (d *Decisions) replace(next states.Table) {
	d.table = next
	d.changed.Notify()
}
