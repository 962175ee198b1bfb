package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func newTop(a *app) *cobra.Command {
	var history api.LagHistory
	f := viewFlags{watch: true}
	return newViewOf(a, &cobra.Command{
		Use:   "top",
		Short: "Watch replication lag, with an hour of history",
		Long: `top shows current problems and the replication lag between each pair of regions,
and refreshes every second. The lag is that of the log that is furthest behind.
LAST HOUR shows the maximum lag for each two minutes; a dot means no data. The
dashboard at each node's admin address shows the same information.

Without a terminal, or with --watch=false, it prints once and exits.`,
		Example: `  geomq top
  geomq top --watch=false`,
		Args: arguments(),
	}, &f, func([]string) (view, error) {
		f.watch = f.watch && (a.out.Terminal || f.json)
		return view{
			code: alwaysOK,
			prepare: func(ctx context.Context, d *deployment) {
				if reported, err := d.node.Lags(ctx, api.ScopeAll); err == nil { // the table is useful without it
					history = reported
				}
			},
			lines: func(out term.Output, st *api.Status) []string {
				lines := append(assessmentLines(out, st), alertLines(out, st)...)
				lines = append(append(lines, problemLines(out, st)...), "")
				return append(lines, copyTable(st, history).Lines(out)...)
			},
			document: func(st *api.Status) any { return st.Dashboard() },
		}, nil
	})
}

func copyTable(st *api.Status, history api.LagHistory) *term.Table {
	t := term.NewTable(
		term.Column{Title: "FROM"}, term.Column{Title: "TO"}, term.Column{Title: "LAG", Right: true}, term.Column{Title: "LAST HOUR", DropPriority: 2},
		term.Column{Title: "MISSING", Right: true, DropPriority: 3}, term.Column{Title: "BYTES", Right: true, DropPriority: 4}, term.Column{Title: "STATE"}, term.Column{Title: "WORST LOG", DropPriority: 1},
	)
	for _, c := range st.Dashboard().Copies {
		entries, bytes := term.Count(c.LagEntries), term.Bytes(c.LagBytes)
		if c.State == api.LinkUnreachable {
			entries, bytes = term.Unknown, term.Unknown
		}
		curve := ""
		if known := history.Of(c.From, c.To); known != nil {
			curve = sparkline(known.Seconds, st.ToleranceSeconds)
		}
		t.Row(term.Text(string(c.From)), term.Text(string(c.To)), lag(term.SecondsOr(c.LagSeconds)), term.Text(curve),
			lag(entries), lag(bytes), copyState(st, c), term.Text(c.Furthest))
	}
	return t
}

// copyState summarizes the state of a replica. If its origin is unreachable, it has everything that other replicas
// have, but may be missing messages that only the origin has.
func copyState(st *api.Status, c api.DashboardLinks) term.Cell {
	unreachable := slices.ContainsFunc(st.Regions, func(r api.Region) bool {
		return r.Name == c.From && (r.State == api.RegionUnreachable || r.State == api.RegionUnknown)
	})
	switch {
	case c.Halted > 0:
		return term.Cell{Text: string(api.LinkHalted), Style: term.Bad}
	case c.State == api.LinkUnreachable:
		return term.Cell{Text: "unreachable", Style: term.Bad}
	case c.Paused > 0:
		return term.Cell{Text: api.LinkPaused, Style: term.Warn}
	case unreachable:
		return term.Cell{Text: "origin unreachable", Style: term.Bad}
	case c.State == api.LinkStreaming && c.LagSeconds != nil && *c.LagSeconds > st.ToleranceSeconds:
		return term.Cell{Text: "lagging", Style: term.Warn}
	}
	return linkState(api.Link{State: c.State})
}

const (
	sparkSteps = 4 // LagCurve points per character: two minutes
	sparkWidth = 30
)

// sparkline draws lags on a logarithmic scale: each level doubles the previous one. The lowest level is within the
// tolerance.
func sparkline(seconds []*float64, tolerance float64) string {
	var line strings.Builder
	for end := len(seconds) - (sparkWidth-1)*sparkSteps; end <= len(seconds); end += sparkSteps {
		var worst *float64
		for _, s := range seconds[max(0, end-sparkSteps):max(0, end)] {
			if worst == nil || (s != nil && *s > *worst) {
				worst = s
			}
		}
		if worst == nil {
			line.WriteRune('·')
			continue
		}
		height := 0
		for high := max(tolerance, 1); *worst > high && height < 7; high *= 2 {
			height++
		}
		line.WriteRune([]rune("▁▂▃▄▅▆▇█")[height])
	}
	return line.String()
}
