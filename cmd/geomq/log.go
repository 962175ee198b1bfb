package main

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

func newLog(a *app) *cobra.Command {
	log := &cobra.Command{
		Use:   "log",
		Short: "List, inspect, purge and repair logs",
		Long: `log manages logs. To compare the copies of a log, use geomq verify.

delete and purge erase messages in every region, and the log stays in use.
delete takes offsets; purge takes the oldest messages, or those of a subject.

retire and remove take a log out of use. retire closes it to producers, erases
nothing, and can be undone. Once a region's configuration no longer has the log,
remove erases that region's copy. The other regions keep theirs.`,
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
		onlyLogs: true,
		lines: func(out term.Output, st *api.Status) []string {
			st = withoutControl(st)
			lines := append(logTable(st).Lines(out), logNotes(out, st)...)
			return append(lines, problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Logs     []api.Log `json:"logs"`
				Retired  []api.Log `json:"retired,omitempty"`
				Problems []string  `json:"problems,omitempty"`
			}{orEmpty(st.Logs), st.Retired, st.Problems}
		},
	}), newLogShow(a))
	log.AddCommand(newDelete(a), newPurge(a), newRetire(a), newRemoveLog(a))
	log.AddCommand(newRepair(a), newAdmit(a), newQueues(a), newRebalance(a), newMigrate(a), newMapping(a))
	log.AddCommand(newLosses(a), newAcceptLoss(a), newReplay(a), newRelease(a), newAwaitErasure(a))
	return log
}

func logTable(st *api.Status) *term.Table {
	t := term.NewTable(
		term.Column{Title: "LOG"}, term.Column{Title: "REGION"}, term.Column{Title: "ROLE"},
		term.Column{Title: "STATE"},
		term.Column{Title: "FIRST", Right: true, DropPriority: 5}, term.Column{Title: "LAST", Right: true},
		term.Column{Title: "ENTRIES", Right: true, DropPriority: 1}, term.Column{Title: "SIZE", Right: true, DropPriority: 2},
		term.Column{Title: "SEALED", Right: true, DropPriority: 3}, term.Column{Title: "NEWEST", Right: true, DropPriority: 4},
		term.Column{Title: "EPOCH", Right: true, DropPriority: 8}, term.Column{Title: "MODE", DropPriority: 7},
		term.Column{Title: "FLUSH", DropPriority: 6},
	)
	for _, l := range copies.Sorted(slices.Concat(st.Logs, st.Retired)) {
		known := func(text string) term.Cell {
			if l.Unknown {
				text = term.None
			}
			return term.Text(text)
		}
		t.Row(term.Text(l.Stream), term.Text(string(l.Region)), term.Text(string(l.Role)),
			term.Cell{Text: string(l.State), Style: logStyle(l.State)},
			known(term.Count(l.First)), known(term.Count(l.Last)),
			known(term.Count(l.Entries)), known(term.Bytes(l.Bytes)),
			known(term.Count(l.SealedTo)), known(term.Since(l.LastTime, st.At)),
			known(strconv.FormatUint(l.Epoch, 10)), term.Text(l.Mode), term.Text(l.Flush))
	}
	return t
}

func logStyle(s api.LogState) term.Style {
	switch s {
	case api.LogOpen, api.LogClosed, api.LogRetired, api.LogMigrating:
		return term.Good
	case api.LogWaiting, api.LogOpening:
		return term.Warn
	}
	return term.Bad
}

// logNotes lists the problems of logs.
func logNotes(out term.Output, st *api.Status) []string {
	var lines []string
	for _, l := range copies.Sorted(st.Logs) {
		if l.Problem != "" {
			text := fmt.Sprintf("%s in %s (%s): %s", l.Stream, l.Region, l.State, l.Problem)
			lines = append(lines, out.Paint(logStyle(l.State), term.Clean(text)))
		}
	}
	return lines
}
