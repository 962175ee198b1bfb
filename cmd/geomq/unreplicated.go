package main

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// unreplicatedProblems describes what may be missing from a listing that the contacted region has read from its own
// copies of the selected logs. what names the listed items, such as "dead letters".
func unreplicatedProblems(ctx context.Context, d *deployment, what string, selected func(geo.LogName) bool) (problems []string, err error) {
	st, err := fetchLogs(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return nil, err
	}
	for _, r := range st.Regions {
		if r.Configured && r.State != api.RegionUp && !api.IsWitness(&st, r.Name) {
			problems = append(problems, fmt.Sprintf("%s does not respond, so any %s that it has not replicated are not shown", r.Name, what))
		}
	}
	for i := range st.Links {
		l := &st.Links[i]
		if l.To == st.Region && selected(l.Log) && isDelayed(l, st.ToleranceSeconds) {
			problems = append(problems, fmt.Sprintf("the replica of %s in %s lags, so its newest %s are not shown; see geomq link ls", l.Stream, l.To, what))
		}
	}
	return problems, nil
}

// isDelayed reports whether a link lacks more than the entries that are in flight.
func isDelayed(l *api.Link, toleranceSeconds float64) bool {
	if l.LagEntries == nil || *l.LagEntries == 0 {
		return false
	}
	return l.State != api.LinkStreaming || (l.LagSeconds != nil && *l.LagSeconds > toleranceSeconds)
}
