package gateway

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
)

const (
	// cacheTTL is how long a backend stays listed after gossip has lost it. Meanwhile the gateway's probes, which are
	// faster, decide whether its clients must move.
	cacheTTL = time.Minute
	// RefreshInterval is how often a Directory should refresh its Cache.
	RefreshInterval = cacheTTL / 4
	// maxRemoteBackends is the number of backends used per remote region. With two, one remains while the other
	// restarts.
	maxRemoteBackends = 2
)

// Cache holds the backends that a Directory has discovered. The zero value is empty. It is not safe for concurrent use.
type Cache struct {
	known map[string]cachedBackend // keyed by name
}

type cachedBackend struct {
	backend Backend
	seen    time.Time
}

// Note records the current backends, and evicts those absent for a minute. For each region other than own, it records
// only the first two by name.
func (c *Cache) Note(now time.Time, own geo.Region, current []Backend) {
	if c.known == nil {
		c.known = map[string]cachedBackend{}
	}
	current = slices.Clone(current)
	slices.SortFunc(current, func(x, y Backend) int { return cmp.Compare(x.Name, y.Name) })
	taken := map[geo.Region]int{}
	for _, backend := range current {
		if taken[backend.Region]++; backend.Region == own || taken[backend.Region] <= maxRemoteBackends {
			c.known[backend.Name] = cachedBackend{backend, now}
		}
	}
	for name, n := range c.known {
		if now.Sub(n.seen) > cacheTTL {
			delete(c.known, name)
		}
	}
}

// Entries returns the cached backends with the status decided for their regions.
func (c *Cache) Entries(decided states.Table) []Entry {
	all := make([]Entry, 0, len(c.known))
	for _, n := range c.known {
		e := Entry{Backend: n.backend}
		e.Standing, e.Why = availabilityOf(decided.Of(n.backend.Region))
		all = append(all, e)
	}
	slices.SortFunc(all, func(x, y Entry) int { return cmp.Compare(x.Name, y.Name) })
	return all
}
