package assess

import (
	"slices"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

// Critical returns the critical problems, which should page an operator. It excludes logs that are closed because their
// region is drained.
func Critical(s *api.Status) []api.Problem {
	critical := slices.DeleteFunc(findProblems(*s), func(p api.Problem) bool {
		if !p.Grave {
			return true
		}
		return p.Kind == api.ProblemLog && isDraining(s, p.Region)
	})
	return append(critical, riskProblems(s)...)
}

// isDraining reports whether region is draining or drained.
func isDraining(s *api.Status, region geo.Region) bool {
	return slices.ContainsFunc(s.Regions, func(r api.Region) bool {
		return r.Name == region && (r.Standing.State == states.Draining || r.Standing.State == states.Drained)
	})
}
