package gateway

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
)

const (
	// neighbourly is for how long a backend stays listed that gossip has lost: the
	// gateway's own probes say sooner what became of it, and whether its clients have
	// to leave at once.
	neighbourly = time.Minute
	// NewsEvery is how often a Directory that keeps a Cache looks at it anew.
	NewsEvery = neighbourly / 4
	// foreigners is how many backends of another region are used: enough to have one
	// left when the other is restarted.
	foreigners = 2
)

// Cache remembers the backends that a Directory hears of. The zero value is empty. It
// is used from one goroutine.
type Cache struct {
	known map[string]noted // by name
}

type noted struct {
	backend Backend
	seen    time.Time
}

// Note takes in the backends that are there now, and forgets who has been away for a
// minute. Of a region other than own it takes two, the first by name.
func (c *Cache) Note(now time.Time, own geo.Region, there []Backend) {
	if c.known == nil {
		c.known = map[string]noted{}
	}
	there = slices.Clone(there)
	slices.SortFunc(there, func(x, y Backend) int { return cmp.Compare(x.Name, y.Name) })
	taken := map[geo.Region]int{}
	for _, backend := range there {
		if taken[backend.Region]++; backend.Region == own || taken[backend.Region] <= foreigners {
			c.known[backend.Name] = noted{backend, now}
		}
	}
	for name, n := range c.known {
		if now.Sub(n.seen) > neighbourly {
			delete(c.known, name)
		}
	}
}

// Entries lists them, with what is decided about their regions.
func (c *Cache) Entries(decided states.Table) []Entry {
	all := make([]Entry, 0, len(c.known))
	for _, n := range c.known {
		e := Entry{Backend: n.backend}
		e.Standing, e.Why = standingOf(decided.Of(n.backend.Region))
		all = append(all, e)
	}
	slices.SortFunc(all, func(x, y Entry) int { return cmp.Compare(x.Name, y.Name) })
	return all
}
