package api

import (
	"fmt"

	"geomq/geo"
	"geomq/geo/states"
)

// FailoverLimit explains why one connection cannot reach all replicated logs of a region after its failover. It returns
// "" if another region holds them all.
func (s *Status) FailoverLimit(region geo.Region) string {
	placement := states.Placement{}
	for i := range s.Logs {
		if l := &s.Logs[i]; l.Region == region && l.ForProducers() && len(l.Regions) > 1 {
			placement[l.Log] = l.Regions
		}
	}
	var regions []geo.Region
	for _, r := range s.Regions {
		if r.Configured {
			regions = append(regions, r.Name)
		}
	}
	order := placement.FailoverOrder(region, regions)
	if len(order) == 0 || order[0].MissingLogs == 0 {
		return ""
	}
	target := order[0].Region
	var missing []string
	for _, log := range placement.Missing(region, target) {
		missing = append(missing, string(log))
	}
	return fmt.Sprintf("no other region holds all logs of %s: its gateways fail over to %s, where clients cannot use %s; "+
		"add %[2]s to logs[].regions, or give these clients a gateway whose backends are the regions of their logs", region, target, JoinNames(missing))
}
