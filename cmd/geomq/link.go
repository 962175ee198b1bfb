package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func newLink(a *app) *cobra.Command {
	link := &cobra.Command{
		Use:     "link",
		Short:   "List, tune and pause replication links, and accept gaps",
		Long:    "link manages links, which replicate a log from one region to another.",
		Example: "  geomq link ls",
	}
	asGroup(link)
	link.AddCommand(newView(a, &cobra.Command{
		Use:   "ls",
		Short: "List links with their lag and traffic",
		Long: `ls lists each link with its log, its source and destination regions, its lag,
and its traffic since the node started. FROM is the current source, which need
not be the origin. The lag is "unknown", not zero, if the source has not
responded recently. MISSING lists the offsets that a halted link cannot get from
any region. WIRE is the number of bytes transferred, and RATIO the compression
ratio. Links of control logs (GEOMQ@REGION) are hidden while they are streaming,
except with --json.`,
		Example: `  geomq link ls
  geomq link ls --watch
  geomq link ls --json | jq '.links[] | {log, from, to, lag_entries}'`,
	}, view{
		lines: func(out term.Output, st *api.Status) []string {
			st = withoutControl(st)
			lines := append(linkTable(st).Lines(out), linkNotes(out, st)...)
			return append(lines, problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Links    []api.Link `json:"links"`
				Problems []string   `json:"problems,omitempty"`
			}{orEmpty(st.Links), st.Problems}
		},
	}), newLinkShow(a), newLinkExplain(a), newLinkSet(a), newLinkUnset(a), newPause(a), newResume(a), newAcceptGap(a))
	return link
}

func linkTable(st *api.Status) *term.Table {
	columns := []term.Column{
		{Title: "LOG"}, {Title: "FROM"}, {Title: "TO"}, {Title: "STATE"},
		{Title: "LAG", Right: true}, {Title: "AGE", Right: true, DropPriority: 1}, {Title: "BYTES", Right: true, DropPriority: 5},
		{Title: "APPLIED", Right: true, DropPriority: 2}, {Title: "HEAD", Right: true, DropPriority: 6},
		{Title: "RTT", Right: true, DropPriority: 4}, {Title: "ENTRIES", Right: true, DropPriority: 9},
		{Title: "WIRE", Right: true, DropPriority: 3}, {Title: "RATIO", Right: true, DropPriority: 8},
		{Title: "RESENT", Right: true, DropPriority: 10}, {Title: "RECONNECTS", Right: true, DropPriority: 7},
	}
	const missingAt = 4
	anyMissing := slices.ContainsFunc(st.Links, func(l api.Link) bool { return len(l.Missing) > 0 })
	if anyMissing {
		columns = slices.Insert(columns, missingAt, term.Column{Title: "MISSING"})
	}
	t := term.NewTable(columns...)
	for _, l := range sortedLinks(st.Links) {
		cells := []term.Cell{term.Text(l.Stream), term.Text(string(l.From)), term.Text(string(l.To)), linkState(l),
			lag(term.CountOr(l.LagEntries)), lag(lagAge(&l)), lag(term.BytesOr(l.LagBytes)),
			term.Text(term.Count(l.Applied)), term.Text(term.Count(l.Head)),
			term.Text(rtt(l)), term.Text(term.Count(l.Entries)),
			term.Text(term.Bytes(l.WireBytes)), term.Text(ratio(l)),
			term.Text(term.Count(l.Resent)), term.Text(term.Count(l.Reconnects))}
		if anyMissing {
			cells = slices.Insert(cells, missingAt, missing(l))
		}
		t.Row(cells...)
	}
	return t
}

// linkSummary is the table of links within `geomq status`.
func linkSummary(st *api.Status) *term.Table {
	t := term.NewTable(
		term.Column{Title: "LINK"}, term.Column{Title: "FROM"}, term.Column{Title: "TO"}, term.Column{Title: "STATE"},
		term.Column{Title: "LAG", Right: true}, term.Column{Title: "AGE", Right: true, DropPriority: 2},
		term.Column{Title: "APPLIED", Right: true, DropPriority: 3},
	)
	for _, l := range sortedLinks(st.Links) {
		t.Row(term.Text(l.Stream), term.Text(string(l.From)), term.Text(string(l.To)), linkState(l),
			lag(term.CountOr(l.LagEntries)), lag(lagAge(&l)), term.Text(term.Count(l.Applied)))
	}
	return t
}

func sortedLinks(links []api.Link) []api.Link {
	sorted := slices.Clone(links)
	slices.SortStableFunc(sorted, func(x, y api.Link) int {
		return cmp.Or(
			cmp.Compare(x.Log, y.Log), cmp.Compare(x.Origin, y.Origin), cmp.Compare(x.Queue, y.Queue),
			cmp.Compare(x.From, y.From), cmp.Compare(x.To, y.To))
	})
	return sorted
}

func linkState(l api.Link) term.Cell {
	style := term.Warn
	switch l.State {
	case api.LinkStreaming:
		style = term.Good
	case api.LinkHalted:
		style = term.Bad
	}
	return term.Cell{Text: string(l.State), Style: style}
}

// lag highlights an unknown value.
func lag(text string) term.Cell {
	if text == term.Unknown {
		return term.Cell{Text: text, Style: term.Warn}
	}
	return term.Text(text)
}

// missing shows the offsets that a halted link cannot get from any region.
func missing(l api.Link) term.Cell {
	if len(l.Missing) == 0 {
		return term.Text(term.None)
	}
	return term.Cell{Text: rangesText(l.Missing), Style: term.Bad}
}

func rtt(l api.Link) string {
	if l.RTTSeconds == nil {
		return term.None
	}
	return term.SecondsOr(l.RTTSeconds)
}

// ratio is e.g. "7.4×".
func ratio(l api.Link) string {
	if l.WireBytes == 0 || l.RawBytes == 0 {
		return term.None
	}
	return fmt.Sprintf("%.1f×", float64(l.RawBytes)/float64(l.WireBytes))
}

// maxNotesPerReason limits the notes for one reason. More links than that are summarized on one line.
const maxNotesPerReason = 5

// linkNotes explains why links are not streaming, or not streaming from the origin.
func linkNotes(out term.Output, st *api.Status) []string {
	reason := func(l *api.Link) [6]string {
		return [...]string{string(l.Origin), string(l.From), string(l.To), string(l.State), l.NotOrigin, l.Reason}
	}
	sharing := map[[6]string]int{}
	for i := range st.Links {
		sharing[reason(&st.Links[i])]++
	}
	var lines []string
	for _, l := range sortedLinks(st.Links) {
		text, n := linkNote(st, l), sharing[reason(&l)]
		if n > maxNotesPerReason && text != "" {
			text = fmt.Sprintf("%s; the same applies to %s more logs of %s", text, term.Count(uint64(n-1)), l.Origin)
			delete(sharing, reason(&l))
		}
		if text != "" && n > 0 {
			lines = append(lines, out.Paint(linkNoteStyle(l), term.Clean(text)))
		}
	}
	return lines
}

func linkNote(st *api.Status, l api.Link) string {
	switch {
	case l.State == api.LinkStreaming && l.From != l.Origin && l.NotOrigin != "":
		return fmt.Sprintf("%s into %s is replicated from %s instead of its origin: %s", l.Stream, l.To, l.From, l.NotOrigin)
	case l.State == api.LinkStreaming || l.Reason == "":
		return ""
	}
	return fmt.Sprintf("%s from %s into %s is %s: %s", l.Stream, l.From, l.To, stateFor(st, &l), l.Reason)
}

func linkNoteStyle(l api.Link) term.Style {
	if l.State == api.LinkStreaming {
		return term.Warn
	}
	return linkState(l).Style
}
