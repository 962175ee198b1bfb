package assess

import (
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// retentionProblems returns one problem for each group, region or restore that holds retention back. A part that refuses its
// producers has its own, critical problem.
func retentionProblems(s *api.Status) (all []api.Problem) {
	holds := slices.Clone(s.Holds)
	api.SortHolds(holds)
	for len(holds) > 0 {
		first := holds[0]
		var parts []string
		var entries uint64
		for len(holds) > 0 && holds[0].Holder() == first.Holder() && holds[0].Release == first.Release {
			parts = append(parts, holds[0].Log)
			entries += holds[0].Entries
			holds = holds[1:]
		}
		text := fmt.Sprintf("retention waits for %s, and keeps %s of %s beyond the limits; %s", first.Holder(), geo.Entries(entries), api.Abbreviate(parts), first.Release)
		all = append(all, api.Problem{Kind: api.ProblemRetention, Region: first.Region, Log: first.Log, Text: text})
	}
	return all
}
