package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/table"
	"geomq/cmd/geomq/internal/term"
)

func newLog(a *app) *cobra.Command {
	log := &cobra.Command{
		Use:     "log",
		Short:   "List, inspect, purge and repair logs",
		Long:    "log manages logs. To compare the copies of a log, use geomq verify.",
		Example: "  geomq log ls",
	}
	asGroup(log)
	log.AddCommand(newView(a, &cobra.Command{
		Use:   "ls",
		Short: "List the logs in every region",
		Long: `ls lists each log once for every region that holds it, as origin or as replica.
LAST is the newest offset in that region, and SEALED the offset up to which it
has seals. A "retired" log is read-only: either the region's configuration no
longer includes it, or an operator has retired it. Control logs (GEOMQ@REGION)
are hidden while they are healthy, except with --json.`,
		Example: `  geomq log ls
  geomq log ls --json | jq '.logs[] | select(.state != "open")'`,
	}, view{
		lines: func(out term.Output, st *admin.Status) []string {
			st = withoutControl(st)
			lines := append(logTable(st).Lines(out), logNotes(out, st)...)
			return append(lines, problemLines(out, st)...)
		},
		document: func(st *admin.Status) any {
			return struct {
				Logs     []admin.Log `json:"logs"`
				Retired  []admin.Log `json:"retired,omitempty"`
				Problems []string    `json:"problems,omitempty"`
			}{orEmpty(st.Logs), st.Retired, st.Problems}
		},
	}), newLogShow(a), newPurge(a), newDelete(a), newRepair(a), newAdmit(a), newEven(a), newQueues(a), newRetire(a), newRemoveLog(a), newTake(a), newMapping(a))
	return log
}

func logTable(st *admin.Status) *table.Table {
	t := table.New(
		table.Column{Title: "LOG"}, table.Column{Title: "REGION"}, table.Column{Title: "ROLE"},
		table.Column{Title: "STATE"},
		table.Column{Title: "FIRST", Right: true, Spare: 5}, table.Column{Title: "LAST", Right: true},
		table.Column{Title: "ENTRIES", Right: true, Spare: 1}, table.Column{Title: "SIZE", Right: true, Spare: 2},
		table.Column{Title: "SEALED", Right: true, Spare: 3}, table.Column{Title: "NEWEST", Right: true, Spare: 4},
		table.Column{Title: "EPOCH", Right: true, Spare: 8}, table.Column{Title: "MODE", Spare: 7},
		table.Column{Title: "FLUSH", Spare: 6},
	)
	for _, l := range sortedLogs(slices.Concat(st.Logs, st.Retired)) {
		known := func(text string) table.Cell {
			if l.Unknown {
				text = table.None
			}
			return table.Text(text)
		}
		t.Row(table.Text(l.Stream), table.Text(string(l.Region)), table.Text(string(l.Role)),
			table.Cell{Text: string(l.State), Style: logStyle(l.State)},
			known(table.Count(l.First)), known(table.Count(l.Last)),
			known(table.Count(l.Entries)), known(table.Bytes(l.Bytes)),
			known(table.Count(l.SealedTo)), known(table.Since(l.LastTime, st.At)),
			known(strconv.FormatUint(l.Epoch, 10)), table.Text(l.Mode), table.Text(l.Flush))
	}
	return t
}

// sortedLogs orders by CommitLog, the origin before the replicas.
func sortedLogs(logs []admin.Log) []admin.Log {
	sorted := slices.Clone(logs)
	slices.SortStableFunc(sorted, func(x, y admin.Log) int {
		return cmp.Or(
			cmp.Compare(x.Log, y.Log), cmp.Compare(x.Origin, y.Origin), cmp.Compare(x.Stream, y.Stream),
			cmp.Compare(roleOrder(x.Role), roleOrder(y.Role)), cmp.Compare(x.Region, y.Region))
	})
	return sorted
}

func roleOrder(r admin.Role) int {
	if r == admin.RoleOrigin {
		return 0
	}
	return 1
}

func logStyle(s admin.LogState) term.Style {
	switch s {
	case admin.LogOpen, admin.LogClosed, admin.LogRetired, admin.LogTaking:
		return term.Good
	case admin.LogWaiting, admin.LogOpening:
		return term.Warn
	}
	return term.Bad
}

// logNotes lists the problems of logs.
func logNotes(out term.Output, st *admin.Status) []string {
	var lines []string
	for _, l := range sortedLogs(st.Logs) {
		if l.Problem != "" {
			text := fmt.Sprintf("%s in %s (%s): %s", l.Stream, l.Region, l.State, l.Problem)
			lines = append(lines, out.Paint(logStyle(l.State), term.Clean(text)))
		}
	}
	return lines
}
