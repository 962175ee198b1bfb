package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

func newRegion(a *app) *cobra.Command {
	region := &cobra.Command{
		Use:     "region",
		Short:   "List, drain, add, remove and rebuild regions",
		Long:    "region manages regions and their nodes.",
		Example: "  geomq region ls",
	}
	asGroup(region)
	list := newView(a, &cobra.Command{
		Use:   "ls",
		Short: "List regions and their nodes, with their addresses",
		Long: `ls lists every configured or discovered region, with one line per node. A region
is up if at least one of its nodes is reachable. After a failover, its state
names the failover region: "down, see eu-west".`,
		Example: `  geomq region ls
  geomq region ls --json | jq -r '.regions[].nodes[].nats'`,
	}, view{
		code: alwaysOK,
		lines: func(out term.Output, st *api.Status) []string {
			return append(regionTable(st).Lines(out), problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Regions  []api.Region `json:"regions"`
				Problems []string     `json:"problems,omitempty"`
			}{orEmpty(st.Regions), st.Problems}
		},
	})
	region.AddCommand(a.withNodeLogin(list), newDrain(a), newRebuild(a), newOpenRegion(a), newAdd(a), newRemove(a), newPromote(a))
	return region
}

func regionTable(st *api.Status) *term.Table {
	t := term.NewTable(
		term.Column{Title: "REGION"}, term.Column{Title: "STATE"},
		term.Column{Title: "NODE", DropPriority: 1}, term.Column{Title: "REACHABLE", DropPriority: 3},
		term.Column{Title: "NATS"}, term.Column{Title: "ADMIN", DropPriority: 2},
		term.Column{Title: "UPTIME", Right: true, DropPriority: 4}, term.Column{Title: "VERSION", DropPriority: 5},
	)
	regions := slices.Clone(st.Regions)
	slices.SortStableFunc(regions, func(x, y api.Region) int { return cmp.Compare(x.Name, y.Name) })
	for _, r := range regions {
		regionRows(t, st, r)
	}
	return t
}

func regionRows(t *term.Table, st *api.Status, r api.Region) {
	name := string(r.Name)
	switch {
	case slices.ContainsFunc(st.Witnesses, func(w api.Witness) bool { return w.Name == r.Name }):
		name += " (witness)"
	case !r.Configured:
		name += " (not configured)"
	}
	state := regionState(&r)
	if len(r.Nodes) == 0 {
		none := term.Text(term.None)
		t.Row(term.Text(name), state, none, none, none, none, none, none)
	}
	for _, n := range r.Nodes {
		answers := term.Cell{Text: "yes", Style: term.Good}
		if !n.Answering {
			answers = term.Cell{Text: "no", Style: term.Bad}
		}
		t.Row(term.Text(name), state, term.Text(n.Name), answers, term.Text(n.NATS), term.Text(n.Admin),
			term.Text(term.Since(n.Started, st.At)), term.Text(n.Version))
	}
	for _, away := range copies.MissingNodes(st, &r) {
		none := term.Text(term.None)
		t.Row(term.Text(name), state, term.Text(away), term.Cell{Text: "no", Style: term.Bad}, none, none, none, none)
	}
}

// regionState shows a region's failover state and failover region or, in normal operation, whether it is reachable.
func regionState(r *api.Region) term.Cell {
	switch s := r.Standing; {
	case s.State == states.Joining && r.State == api.RegionUp:
		return term.Cell{Text: string(s.State), Style: term.Good}
	case s.State == "" || s.State == states.Up || s.State == states.Joining:
		return term.Cell{Text: string(r.State), Style: regionStyle(r.State)}
	case s.StandIn != r.Name:
		return term.Cell{Text: fmt.Sprintf("%s, see %s", s.State, s.StandIn), Style: term.Warn}
	default:
		return term.Cell{Text: string(s.State), Style: term.Warn}
	}
}

func regionStyle(s api.RegionState) term.Style {
	switch s {
	case api.RegionUp:
		return term.Good
	case api.RegionUnreachable:
		return term.Bad
	}
	return term.Warn
}
