package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

func newStatus(a *app) *cobra.Command {
	return newView(a, &cobra.Command{
		Use:   "status",
		Short: "Show whether each region is safe to lose, and the state of regions and links",
		Long: `status first reports for each region whether it is safe to lose, meaning that
all messages published there have been replicated to another region. Offsets may
be one heartbeat old, so counts are upper bounds. A log with the option confirm
is shown with "RPO 0" while every acknowledged message is in another region.
status then lists problems that need attention, with suggested fixes.

Exit codes:
  0  every region is safe to lose, and no problem is urgent
  1  the deployment could not be queried
  3  a region is not safe to lose, or is not known to be
  4  all are, but a log refuses publishes, a replica or slave has stopped
     replicating, messages are corrupt or may have been lost, or a disk is full

With --watch the exit code is 0 after Ctrl-C.`,
		Example: `  geomq status
  geomq status --watch
  geomq status --json | jq .verdict
  geomq status >/dev/null || echo "don't turn anything off"`,
	}, view{
		lines:    statusLines,
		document: func(st *api.Status) any { return st },
		code:     statusCode,
	})
}

func statusCode(st *api.Status) int {
	switch {
	case st.Verdict.Code != 0:
		return exitNotSafe
	case st.Verdict.Critical():
		return exitProblem
	}
	return exitOK
}

// statusLines returns the assessment, the problems, and the tables of regions and links.
func statusLines(out term.Output, st *api.Status) []string {
	st = withoutControl(st)
	lines := assessmentLines(out, st)
	lines = append(lines, alertLines(out, st)...)
	lines = append(lines, problemLines(out, st)...)
	lines = append(append(lines, ""), regionTable(st).Lines(out)...)
	if len(st.Links) > 0 {
		lines = append(append(lines, ""), linkSummary(st).Lines(out)...)
	}
	if masters := masterTable(st); masters.Len() > 0 {
		lines = append(append(lines, ""), masters.Lines(out)...)
	}
	if moved := movedLines(st); len(moved) > 0 {
		lines = append(append(lines, ""), moved...)
	}
	if waiting := delayedLines(st); len(waiting) > 0 {
		lines = append(append(lines, ""), waiting...)
	}
	if names := unrestrictedUsers(st); len(names) > 0 {
		lines = append(lines, "", term.Clean(unrestrictedLine(names)))
	}
	for _, r := range st.Regions {
		if limit := st.FailoverLimit(r.Name); limit != "" {
			lines = append(lines, "", out.Paint(term.Warn, term.Clean(limit)))
		}
	}
	if hints := adoptLines(st); len(hints) > 0 {
		lines = append(append(lines, ""), hints...)
	}
	if notes := linkNotes(out, withoutHalted(st)); len(notes) > 0 {
		lines = append(append(lines, ""), notes...)
	}
	return lines
}

// movedLines says where each gateway has moved clients, and why.
func movedLines(st *api.Status) (lines []string) {
	for _, g := range st.Gateways {
		if g.Moved == nil {
			continue
		}
		var targets []string
		for _, region := range slices.Sorted(maps.Keys(g.Moved.Connections)) {
			targets = append(targets, fmt.Sprintf("%s to %s", plural(g.Moved.Connections[region], "connection"), region))
		}
		line := fmt.Sprintf("gateway %s of %s has moved %s: %s", g.Address, g.Region, joined(targets), g.Moved.Why)
		lines = append(lines, term.Clean(line))
	}
	return lines
}

// unrestrictedUsers returns the users who have all rights at the broker of any node.
func unrestrictedUsers(st *api.Status) (names []string) {
	for _, node := range st.Unlisted {
		names = append(names, node.Unrestricted...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func unrestrictedLine(names []string) string {
	return "users who may publish to every log and delete consumers: " + joined(names) + "; to limit one, set team or rights in the users file"
}

// delayedLines returns the number of pending delayed messages in each log.
func delayedLines(st *api.Status) (lines []string) {
	counts := map[string]int{} // keyed by stream
	for _, l := range st.Logs {
		if l.Waiting != nil {
			counts[l.Stream] = max(counts[l.Stream], l.Waiting.Messages)
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(counts)) {
		if n := counts[stream]; n > 0 {
			lines = append(lines, plural(n, "message")+" "+geo.Are(n)+" pending in "+stream+": see geomq delayed ls")
		}
	}
	return lines
}

// withoutHalted returns st without halted links, which are already listed as problems.
func withoutHalted(st *api.Status) *api.Status {
	rest := *st
	rest.Links = slices.DeleteFunc(slices.Clone(st.Links), func(l api.Link) bool { return l.State == api.LinkHalted })
	return &rest
}

// withoutControl returns st without healthy control logs and their links.
func withoutControl(st *api.Status) *api.Status {
	rest := *st
	rest.Logs = slices.DeleteFunc(slices.Clone(st.Logs), func(l api.Log) bool { return l.Log.Internal() && l.State == api.LogOpen && l.Problem == "" })
	rest.Links = slices.DeleteFunc(slices.Clone(st.Links), func(l api.Link) bool { return l.Log.Internal() && l.State == api.LinkStreaming })
	return &rest
}

// alertLines lists the problems that need attention.
func alertLines(out term.Output, st *api.Status) []string {
	found := newProblemGroups(st)
	for _, t := range st.Verdict.Troubles {
		style := term.Warn
		if t.Grave {
			style = term.Bad
		}
		found.add(t.Text, style)
	}
	return found.lines(out)
}

func assessmentLines(out term.Output, st *api.Status) []string {
	if len(st.Verdict.Regions) == 0 {
		return []string{"no log is known yet, so there is nothing to lose"}
	}
	var lines []string
	for _, v := range st.Verdict.Regions {
		lines = append(lines, out.Paint(safetyStyle(v.Safe), term.Clean(v.Text)))
	}
	return lines
}

func safetyStyle(s api.Safety) term.Style {
	switch s {
	case api.Safe:
		return term.Good
	case api.Unsafe:
		return term.Bad
	}
	return term.Warn
}

// problemLines lists the parts of the status that could not be collected.
func problemLines(out term.Output, st *api.Status) []string {
	found := newProblemGroups(st)
	for _, p := range st.Problems {
		found.add(p, term.Warn)
	}
	return found.lines(out)
}
