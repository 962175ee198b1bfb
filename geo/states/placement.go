package states

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// Placement lists the regions that hold each log. Logs that all regions hold may be omitted.
type Placement map[geo.LogName][]geo.Region

// Missing returns the logs that from holds and to does not, sorted by name.
func (p Placement) Missing(from, to geo.Region) []geo.LogName {
	var missing []geo.LogName
	for log, holders := range p {
		if slices.Contains(holders, from) && !slices.Contains(holders, to) {
			missing = append(missing, log)
		}
	}
	slices.Sort(missing)
	return missing
}

// Candidate is a region to which another region can fail over.
type Candidate struct {
	Region geo.Region `json:"region"`
	// MissingLogs is the number of the other region's logs that Region does not hold.
	MissingLogs int `json:"missing_logs,omitempty"`
}

// FailoverOrder returns the regions that take over for region, the first choice first. A client reaches all of its logs
// through one connection, so the regions that lack the fewest of region's logs come first. Among equals, the region that
// follows it in regions comes first, wrapping around.
func (p Placement) FailoverOrder(region geo.Region, regions []geo.Region) []Candidate {
	at := slices.Index(regions, region)
	var order []Candidate
	for _, other := range slices.Concat(regions[at+1:], regions[:max(at, 0)]) {
		order = append(order, Candidate{Region: other, MissingLogs: len(p.Missing(region, other))})
	}
	slices.SortStableFunc(order, func(a, b Candidate) int { return cmp.Compare(a.MissingLogs, b.MissingLogs) })
	return order
}

// ServingRegion returns the region that does origin's work on a log that the given regions hold. That is origin while it
// serves, and its failover region otherwise. If the failover region does not hold the log, it is the first serving holder
// by name. If no holder serves, it is origin.
func (t Table) ServingRegion(origin geo.Region, holders []geo.Region) geo.Region {
	if decided := t.Of(origin).StandIn; slices.Contains(holders, decided) {
		return decided
	}
	for _, holder := range slices.Sorted(slices.Values(holders)) {
		if t.Of(holder).StandIn == holder {
			return holder
		}
	}
	return origin
}
