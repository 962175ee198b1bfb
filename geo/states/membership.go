package states

import (
	"maps"
	"slices"
	"time"

	"geomq/geo"
)

// Membership is an operator's decision on whether a region belongs to the deployment. Without one, the configuration
// applies.
type Membership struct {
	Region geo.Region `json:"region"`
	// Number counts the operations on the region. The highest wins.
	Number uint64 `json:"number"`
	Gone   bool   `json:"gone,omitempty"`
	// Spared are the logs that this region does not replicate, although all others do.
	Spared []geo.LogName `json:"spared,omitempty"`
	// Voters are the voters at the time of the operation. Decisions about a new region start with them.
	Voters []geo.Region `json:"voters,omitempty"`
	// By is the region that executed the operation.
	By     geo.Region `json:"by"`
	Since  time.Time  `json:"since"`
	Reason string     `json:"reason,omitempty"`
}

// After reports whether p replaces q. Of two concurrent operations in partitioned regions, a removal wins.
func (p Membership) After(q Membership) bool {
	switch {
	case p.Number != q.Number:
		return p.Number > q.Number
	case p.Gone != q.Gone:
		return p.Gone
	}
	return p.By > q.By
}

// Memberships holds the latest membership operation for each region. It is immutable.
type Memberships map[geo.Region]Membership

// With returns ps updated with p. changed is false if a later operation is known.
func (ps Memberships) With(p Membership) (next Memberships, changed bool) {
	if old, ok := ps[p.Region]; ok && !p.After(old) {
		return ps, false
	}
	next = maps.Clone(ps)
	if next == nil {
		next = Memberships{}
	}
	next[p.Region] = p
	return next, true
}

// Regions returns the regions of the deployment, given those in the configuration.
func (ps Memberships) Regions(configured []geo.Region) []geo.Region {
	regions := slices.DeleteFunc(slices.Clone(configured), func(r geo.Region) bool { return ps[r].Gone })
	for _, r := range slices.Sorted(maps.Keys(ps)) {
		if !ps[r].Gone && !slices.Contains(regions, r) {
			regions = append(regions, r)
		}
	}
	return regions
}

// Spares reports whether a region is exempt from replicating a log.
func (ps Memberships) Spares(log geo.LogName, r geo.Region) bool {
	return slices.Contains(ps[r].Spared, log)
}

// Count returns the number of operations so far.
func (ps Memberships) Count() (n uint64) {
	for _, p := range ps {
		n += p.Number
	}
	return n
}
