package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

func newLogShow(a *app) *cobra.Command {
	var f viewFlags
	cmd := &cobra.Command{
		Use:   "show LOG",
		Short: "Show the details of a log in every region",
		Long: `show describes each copy of LOG: its state and recovery progress, its epochs,
holes and deletions, missing, corrupt and skipped offsets, the progress of
background scrubbing, its orphaned messages, and its confirmations. LOG is a log
name (ORDERS, for all origins) or one CommitLog (ORDERS@us-east).`,
		Example: `  geomq log show ORDERS@us-east
  geomq log show ORDERS --json | jq '.logs[] | {region, epochs, lacking}'`,
		Args: arguments("LOG"),
	}
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	return newViewOf(a, cmd, &f, func(args []string) (view, error) { return logView(args[0]) })
}

func logView(name string) (view, error) {
	if err := checkLogName(name); err != nil {
		return view{}, err
	}
	return view{
		onlyLogs: true,
		check: func(st *api.Status) error {
			if len(logsNamed(st, name)) == 0 {
				return fmt.Errorf("%w: %q; there are %s", errNoSuchLog, name, strings.Join(logNames(st), ", "))
			}
			return nil
		},
		lines: func(out term.Output, st *api.Status) []string {
			return append(logDetails(out, st, logsNamed(st, name)), problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Logs     []api.Log `json:"logs"`
				Problems []string  `json:"problems,omitempty"`
			}{orEmpty(logsNamed(st, name)), st.Problems}
		},
	}, nil
}

// checkLogName returns a usage error unless name is a valid log or CommitLog name.
func checkLogName(name string) error {
	if _, err := geo.ParseCommitLog(name); err == nil {
		return nil
	}
	if _, err := geo.ParseLogName(name); err != nil {
		return usagef("%w; write a log as ORDERS or ORDERS@us-east", err)
	}
	return nil
}

func logsNamed(st *api.Status, name string) []api.Log {
	var named []api.Log
	for _, l := range copies.Sorted(slices.Concat(st.Logs, st.Retired)) {
		if string(l.Log) == name || l.Stream == name {
			named = append(named, l)
		}
	}
	return named
}

func logDetails(out term.Output, st *api.Status, logs []api.Log) []string {
	s := newDetailView(out)
	for i := range logs {
		l := &logs[i]
		s.title(logStyle(l.State), "%s in %s: %s, %s", l.Stream, l.Region, l.Role, l.State)
		logState(s, st, l)
		logConfirmation(s, st, l)
		logContents(s, st, l)
		logIntegrity(s, st, l)
	}
	return s.end()
}

// logState shows why a log is not open.
func logState(s *detailView, st *api.Status, l *api.Log) {
	s.pair("problem", "%s", l.Problem)
	s.pair("note", "%s", l.Note)
	s.pair("fenced", "%s", l.Fenced)
	if migration := l.Taking; migration != nil {
		s.pair("migrating from", "%s; lag %s", migration.From, term.Count(migration.Behind))
		s.pair("stalled", "%s", migration.Problem)
	}
	if o := l.Opening; o != nil {
		s.pair("recovery", "%s, for %s: %s", o.State, term.Since(o.Since, st.At), o.Text)
		s.pair("unreachable", "%s", joined(o.Silent))
		if o.Through > 0 {
			s.pair("recovered", "%s of %s from %s", term.Count(o.Pulled), term.Count(o.Through), o.From)
		}
		s.pair("progress", "%s", o.Progress())
		if !o.Until.IsZero() {
			s.pair("opens", "in %s at the latest", term.Duration(max(o.Until.Sub(st.At), 0)))
		}
	}
}

// logConfirmation shows the state of the option confirm. A replica's row shows it only in place of an unreachable origin.
func logConfirmation(s *detailView, st *api.Status, l *api.Log) {
	isOrigin := func(other api.Log) bool { return other.Stream == l.Stream && other.Region == l.Origin }
	c := l.Confirm
	if c == nil || (l.Region != l.Origin && slices.ContainsFunc(st.Logs, isOrigin)) {
		return
	}
	state := string(c.State)
	switch {
	case c.Reported && c.State != api.ConfirmUnknown:
		state += ", as last reported"
	case hasRPOZero(st, l):
		state += ", RPO 0"
	}
	if c.Why != "" {
		state += ": " + c.Why
	}
	s.pair("confirm", "%s, fallback %s", plural(c.Regions, "other region"), c.Fallback)
	s.pair("confirm state", "%s", state)
	if !c.AdmittedUntil.IsZero() {
		s.pair("admitted until", "%s", c.AdmittedUntil.UTC().Format(time.RFC3339))
	}
	switch {
	case c.Unconfirmed.First == 0:
	case c.Reported:
		s.pair("unconfirmed", "offsets from %s", term.Count(c.Unconfirmed.First))
	default:
		s.pair("unconfirmed", "offsets %s to %s", term.Count(c.Unconfirmed.First), term.Count(c.Unconfirmed.Last))
	}
	if !c.Reported {
		s.pair("confirming", "%s", joined(c.Confirming))
		s.pair("confirmed to", "%s", term.Count(c.Confirmed))
		s.pair("publishes", "%d waiting, %s timed out, %s refused", c.Waiting, term.Count(c.TimedOut), term.Count(c.Refused))
	}
}

// hasRPOZero reports whether the whole log of which l is a queue has RPO 0 at l's origin.
func hasRPOZero(st *api.Status, l *api.Log) bool {
	name, _ := l.Log.CutDelayed()
	return slices.Contains(st.Verdict.RPOZeroLogs(l.Origin), name)
}

// logContents shows the contents of one copy.
func logContents(s *detailView, st *api.Status, l *api.Log) {
	if w := l.Waiting; w != nil {
		s.pair("pending", "%s, see: geomq delayed ls %s", plural(w.Messages, "message"), l.Stream)
		if w.LateSeconds >= 1 {
			s.pair("overdue", "%s %s", term.Duration(time.Duration(w.LateSeconds*float64(time.Second))), w.Problem)
		}
	}
	s.pair("topics", "%s", joined(l.Topics))
	s.pair("regions", "%s", joined(l.Regions))
	s.pair("retention", "%s", retentionText(l.Retention))
	if l.Mode != "" { // only configured logs have a mode
		s.pair("mode", "%s, flush %s, %s", l.Mode, l.Flush, plural(max(l.Replicas, 1), "broker"))
	}
	if l.Term > 0 {
		s.pair("term", "%d", l.Term)
	}
	if e := l.Election; e != nil {
		s.pair("no master", "%s", e.Text)
	}
	if l.First > l.Last {
		s.pair("offsets", "none; the next is %s", term.Count(l.First))
	} else {
		s.pair("offsets", "%s to %s: %s entries, %s, the newest %s ago", term.Count(l.First), term.Count(l.Last),
			term.Count(l.Entries), term.Bytes(l.Bytes), term.Since(l.LastTime, st.At))
	}
	if l.Subjects > 0 {
		s.pair("subjects", "about %s distinct", term.Count(l.Subjects))
	}
	if len(l.Copies) > 1 {
		for _, c := range l.Copies {
			s.pair("copy", "%s", copyText(&c))
		}
	}
	s.pair("sealed to", "%s", term.Count(l.SealedTo))
	s.pair("epoch", "%s", epochsText(l))
	if l.Holes > 0 || l.Deletions > 0 {
		s.pair("holes", "%s, with %s recorded", term.Count(l.Holes), plural(int(l.Deletions), "deletion"))
	}
}

// copyText describes one broker's copy, using the JSON field names.
func copyText(c *api.Copy) string {
	switch {
	case c.Master && c.Alone:
		return c.Node + ", the master, which does not wait for its slave now"
	case c.Master:
		return c.Node + ", the master"
	case c.Offline:
		return c.Node + ": unreachable"
	}
	state := "inSync"
	if !c.InSync {
		state = "not inSync"
	}
	return fmt.Sprintf("%s: %s, diff %s, slaveAckOffset %s, transferredByteInSecond %s", c.Node, state,
		term.Count(c.Diff), term.Count(c.SlaveAckOffset), term.Count(c.TransferredByteInSecond))
}

// epochsText lists the epochs and their first offsets.
func epochsText(l *api.Log) string {
	var parts []string
	for _, e := range l.Epochs {
		part := fmt.Sprintf("%d from %s", e.Number, term.Count(e.First))
		if e.First > e.PrevEnd+1 {
			part += fmt.Sprintf(" (%s skipped)", term.Count(uint64(e.First-e.PrevEnd)-1))
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return fmt.Sprint(l.Epoch)
	}
	return strings.Join(parts, ", ")
}

// logIntegrity shows corrupt, missing and skipped offsets, scrubbing and the ledger.
func logIntegrity(s *detailView, st *api.Status, l *api.Log) {
	for _, c := range []struct {
		name   string
		ranges geo.Ranges
	}{{"corrupt", l.Damaged}, {"missing", l.Lacking}, {"accepted gaps", l.Gaps}} {
		if len(c.ranges) > 0 {
			s.pair(c.name, "%s (%s offsets)", rangesText(c.ranges), term.Count(c.ranges.Len()))
		}
	}
	if c := l.Scrub; c != nil {
		round := "no complete pass yet"
		if !c.Round.IsZero() {
			round = "last complete pass " + term.Since(c.Round, st.At) + " ago"
		}
		s.pair("scrubbed", "%s blocks, %s corrupt, %s of them repaired; %s",
			term.Count(c.Blocks), term.Count(c.Failures), term.Count(c.Repaired), round)
	}
	if c := l.Ledger; c != nil && c.Entries > 0 {
		s.pair("ledger", "%s entries, %s not republished", term.Count(c.Entries), term.Count(c.Open))
	}
}

// retentionText returns "" without limits.
func retentionText(r api.Retention) string {
	var limits []string
	if r.MaxAgeSeconds > 0 {
		limits = append(limits, term.Duration(time.Duration(r.MaxAgeSeconds*float64(time.Second))))
	}
	if r.MaxBytes > 0 {
		limits = append(limits, term.Bytes(r.MaxBytes))
	}
	if r.MaxEntries > 0 {
		limits = append(limits, term.Count(uint64(r.MaxEntries))+" entries")
	}
	if r.Hard && len(limits) > 0 {
		limits = append(limits, "hard")
	}
	return strings.Join(limits, ", ")
}
