package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
)

func newLinkShow(a *app) *cobra.Command {
	var f viewFlags
	var region string
	cmd := &cobra.Command{
		Use:   "show LOG",
		Short: "Show the details of a log's links",
		Long: `show describes each link that replicates LOG: its source and, if that is not the
origin, why; the last known state of the other holders; the offsets that a
halted link cannot get; and its traffic since the node started. LOG is a log
name (ORDERS), its queues in one origin (ORDERS@us-east), or one of them
(ORDERS-1@us-east).`,
		Example: `  geomq link show ORDERS@us-east
  geomq link show ORDERS@us-east --region ap-south --watch`,
		Args: arguments("LOG"),
	}
	cmd.Flags().StringVar(&region, "region", "", "only the link into `REGION`")
	newViewOf(a, cmd, &f, func(args []string) (view, error) { return linkView(args[0], region) })
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func linkView(name, region string) (view, error) {
	if err := checkLogName(name); err != nil {
		return view{}, err
	}
	return view{
		check: func(st *api.Status) error {
			if len(linksNamed(st, name, region)) == 0 {
				if r, err := regionOf(st, geo.Region(region)); err == nil && r.State != api.RegionUp {
					return unreachableError(st, &r)
				}
				return fmt.Errorf("%w: no link replicates %q into %s; see geomq link ls", errNoSuchLog, name, firstOf(region, "any region"))
			}
			return nil
		},
		lines: func(out term.Output, st *api.Status) []string {
			return append(linkDetails(out, st, linksNamed(st, name, region)), problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Links    []api.Link `json:"links"`
				Problems []string   `json:"problems,omitempty"`
			}{orEmpty(linksNamed(st, name, region)), st.Problems}
		},
	}, nil
}

// stateFor is e.g. "waiting for 12 s".
func stateFor(st *api.Status, l *api.Link) string {
	if l.Since.IsZero() {
		return string(l.State)
	}
	return fmt.Sprintf("%s for %s", l.State, term.Since(l.Since, st.At))
}

func firstOf(text, otherwise string) string {
	if text != "" {
		return text
	}
	return otherwise
}

func linksNamed(st *api.Status, name, region string) []api.Link {
	return slices.DeleteFunc(sortedLinks(st.Links), func(l api.Link) bool {
		allQueues := fmt.Sprintf("%s@%s", l.Log, l.Origin)
		otherLog := name != string(l.Log) && name != allQueues && name != l.Stream
		otherRegion := region != "" && string(l.To) != region
		return otherLog || otherRegion
	})
}

func linkDetails(out term.Output, st *api.Status, links []api.Link) []string {
	s := newDetailView(out)
	for i := range links {
		l := &links[i]
		s.title(linkState(*l).Style, "%s into %s: %s", l.Stream, l.To, stateFor(st, l))
		linkSource(s, l)
		s.pair("lag", "%s", lagText(l))
		s.pair("applied", "up to %s; the latest known offset is %s", term.Count(l.Applied), term.Count(max(l.Head, l.Applied)))
		s.pair("transferred", "%s entries in %s frames, %s on the wire (%s)", term.Count(l.Entries), term.Count(l.Frames), term.Bytes(l.WireBytes), ratio(*l))
		s.pair("retransmitted", "%s resent, %s duplicates", term.Count(l.Resent), term.Count(l.Repeated))
		s.pair("reconnected", "%s; switched source %s", times(l.Reconnects), times(l.Switches))
		s.pair("refused", "%s", refusals(l))
		for _, set := range l.Settings {
			text := settingText(set)
			if set.Name == "credit" && set.Source == "default" && l.Credit > uint64(configs.Defaults().Link.Credit) {
				text += ", " + term.Bytes(l.Credit) + " currently"
			}
			s.pair(set.Name, "%s", text)
		}
		if len(l.Holders) > 0 {
			s.table(holderTable(st, l).Lines(out))
		}
	}
	return s.end()
}

// settingText is e.g. "5MB/s (set 2026-01-02 01:00, until 2026-01-02 06:00: backup window)".
func settingText(s api.LinkSetting) string {
	if s.Source != "order" {
		return fmt.Sprintf("%s (%s)", s.Value, s.Source)
	}
	text := "set"
	if !s.At.IsZero() {
		text += " " + s.At.Format(time.DateTime)
	}
	if !s.Until.IsZero() {
		text += ", until " + s.Until.Format(time.DateTime)
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	return fmt.Sprintf("%s (%s)", s.Value, text)
}

// lagText formats the lag of l, or returns Unknown.
func lagText(l *api.Link) string {
	if l.LagEntries == nil && l.LagSeconds == nil {
		return term.Unknown
	}
	return fmt.Sprintf("%s entries, %s, %s", term.CountOr(l.LagEntries), term.BytesOr(l.LagBytes), lagAge(l))
}

// caughtUpSeconds exceeds the lag that a caught-up replica reports, which is the time since it last polled its origin.
const caughtUpSeconds = 2

// lagAge formats an upper bound on the age of the oldest unreplicated entry.
func lagAge(l *api.Link) string {
	if l.LagEntries != nil && *l.LagEntries == 0 && l.LagSeconds != nil && *l.LagSeconds < caughtUpSeconds {
		return term.Duration(0)
	}
	return term.SecondsOr(l.LagSeconds)
}

func times(n uint64) string { return plural(int(n), "time") }

// linkSource shows the link's source, and why it is not streaming.
func linkSource(s *detailView, l *api.Link) {
	from := string(l.From)
	if l.From != l.Origin && l.NotOrigin != "" {
		from += ", not the origin: " + l.NotOrigin
	}
	s.pair("from", "%s", from)
	s.pair("node", "%s", l.Node)
	if l.Path != nil {
		s.pair("path", "%s", l.Path)
	}
	if l.OriginPath != nil {
		s.pair("origin's path", "%s", l.OriginPath)
	}
	if l.State != api.LinkStreaming && l.Reason != "" {
		s.pair("reason", "%s", l.Reason)
		s.pair("cause", "%s", l.Cause)
	}
	if len(l.Missing) > 0 {
		s.pair("missing", "%s (%s offsets), which no reachable region has", rangesText(l.Missing), term.Count(l.Missing.Len()))
	}
}

// refusals is e.g. "damaged 2, lost 1".
func refusals(l *api.Link) string {
	var parts []string
	for cause, n := range l.Refused {
		parts = append(parts, fmt.Sprintf("%s %s", cause, term.Count(n)))
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}

func holderTable(st *api.Status, l *api.Link) *term.Table {
	t := term.NewTable(term.Column{Title: "HOLDER"}, term.Column{Title: "END", Right: true}, term.Column{Title: "RTT", Right: true},
		term.Column{Title: "POLLED", Right: true, DropPriority: 1}, term.Column{Title: "NOTE"})
	for _, h := range l.Holders {
		end := term.None
		if h.Last > 0 {
			end = term.Count(h.Last)
		}
		style, note := term.Plain, h.Problem
		if h.Region == l.From {
			style, note = term.Good, firstOf(note, "in use")
		}
		if h.Avoided.After(st.At) {
			style, note = term.Warn, fmt.Sprintf("%s; avoided for another %s", firstOf(note, "it failed"), term.Duration(h.Avoided.Sub(st.At)))
		}
		rtt := term.None
		if h.RTTSeconds != nil {
			rtt = term.SecondsOr(h.RTTSeconds)
		}
		t.Row(term.Cell{Text: string(h.Region), Style: style}, term.Text(end), term.Text(rtt), term.Text(term.Since(h.Asked, st.At)), term.Text(note))
	}
	return t
}
