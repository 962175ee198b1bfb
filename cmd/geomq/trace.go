package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

type traceFlags struct {
	connectionFlags
	log, from, to string
	json          bool
}

func newTrace(a *app) *cobra.Command {
	var f traceFlags
	cmd := &cobra.Command{
		Use:   "trace ID",
		Short: "Find a message, and show which regions have it and which groups processed it",
		Long: `trace searches the logs of all origins for the message whose Nats-Msg-Id is ID.
It shows the message's offset, the regions that have it, and its state in each
consumer group: done, open, or passed if the group started after it. It also
finds dead letters. For a delayed message it shows the due time or the outcome;
--from must then include the time at which it was published.

ID may also be the message id that a RocketMQ client reports (UNIQ_KEY).

There is no index, so tracing adds no cost to publishing. trace scans the logs,
in the contacted region if it has them, at more than 100,000 messages per
second. By default it scans the last hour. --from and --to each take an OFFSET
in the log given by --log, a TIME (2026-03-01T12:00:00Z), or a duration before
now (90s, 1h30m).

Exit code 1 means that the message was not found, or that no node was reachable.`,
		Example: `  geomq trace 0198c7a2-7f5e-7d52-a1f0-6f0c9d4c2f11
  geomq trace order-42 --log ORDERS --from 26h --to 24h
  geomq trace order-42 --log ORDERS@us-east --from 120000 --json`,
		Args: arguments("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args[0], a.now())
			if err != nil {
				return err
			}
			return a.trace(cmd.Context(), &f, q)
		},
	}
	f.connectionFlags.flags(cmd)
	cmd.Flags().StringVar(&f.log, "log", "", "search only this `LOG`: ORDERS, including its delayed messages and dead letters, or ORDERS@us-east")
	cmd.Flags().StringVar(&f.from, "from", "1h", "where to start: beginning, OFFSET, TIME or DURATION")
	cmd.Flags().StringVar(&f.to, "to", "", "where to stop: OFFSET, TIME or DURATION (default: the newest message)")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object")
	ignoreCase(cmd, "from")
	a.completeFlag(cmd, "log", &f.connectionFlags, logNames)
	return cmd
}

func (f *traceFlags) query(id string, now time.Time) (q api.TraceQuery, err error) {
	q.ID = id
	if id == "" {
		return q, usagef("the ID is empty: specify the message's Nats-Msg-Id")
	}
	if f.log != "" {
		if err := checkLogName(f.log); err != nil {
			return q, err
		}
	}
	if f.from != "beginning" {
		if q.Range.First, q.Since, err = f.parseBound("from", f.from, now); err != nil {
			return q, err
		}
	}
	if f.to != "" {
		q.Range.Last, q.Until, err = f.parseBound("to", f.to, now)
	}
	return q, err
}

// parseBound parses an offset or a time.
func (f *traceFlags) parseBound(flag, text string, now time.Time) (geo.Offset, time.Time, error) {
	offset, at, ok := parsePosition(text, now)
	if !ok {
		return 0, at, usagef("--%s must be an offset (1234), a time (2026-03-01T12:00:00Z) or a duration before now (90s), not %q", flag, text)
	}
	if _, err := geo.ParseCommitLog(f.log); err != nil && offset > 0 {
		return 0, at, usagef("--%s %s is an offset, so it needs one CommitLog, such as --log ORDERS@us-east", flag, text)
	}
	return offset, at, nil
}

// traceResult is the JSON output of `geomq trace`.
type traceResult struct {
	ID      string        `json:"id"`
	Entries []tracedEntry `json:"entries"`
	// Read is the number of messages scanned, and Logs the number of logs.
	Read uint64 `json:"read"`
	Logs int    `json:"logs"`
	// Problems lists what could not be scanned.
	Problems []string `json:"problems,omitempty"`
}

type tracedEntry struct {
	api.TracedEntry
	// Regions have the message. Without lists the reachable regions that should have it but do not.
	Regions []geo.Region `json:"regions"`
	Without []geo.Region `json:"without,omitempty"`
	// Later is the state of a delayed message.
	Later delayedState `json:"later,omitzero"`
}

func (a *app) trace(ctx context.Context, f *traceFlags, q api.TraceQuery) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	st, err := fetchLogs(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	held := copies.Searchable(&st, f.log)
	if len(held) == 0 && f.log != "" {
		return fmt.Errorf("%w: %q; there are %s", errNoSuchLog, f.log, strings.Join(logNames(&st), ", "))
	}
	found := traceResult{ID: q.ID, Entries: []tracedEntry{}, Logs: len(held), Problems: st.Problems}
	for _, holders := range held {
		if err := a.traceIn(ctx, d, holders, q, &found); err != nil {
			return err
		}
	}
	slices.SortStableFunc(found.Entries, func(e, g tracedEntry) int { return e.Time.Compare(g.Time) })
	if f.json {
		err = a.printJSON(found)
	} else {
		err = a.printLines(tracedLines(a.out, &found, f))
	}
	if err == nil && len(found.Entries) == 0 {
		err = &quietExit{exitFailed}
	}
	return err
}

// traceIn searches one log, using the most complete copy that is readable.
func (a *app) traceIn(ctx context.Context, d *deployment, holders []api.Log, q api.TraceQuery, found *traceResult) error {
	var failed []string
	for i := range holders {
		q.Stream = holders[i].Stream
		progress := newScanProgress(a, q.Stream, "offsets searched")
		entries, scanned, err := copies.Search(ctx, d, holders[i].Region, q, progress.show)
		progress.clear()
		if err == nil {
			found.Read += scanned
			for _, e := range entries {
				t := tracedEntry{TracedEntry: e}
				t.Regions, t.Without = copies.Holding(holders, e.Offset)
				if _, ok := schedule.Subject(e.Subject); ok {
					t.Later = fetchDelayedState(ctx, d, e.Log, e.Offset)
				}
				found.Entries = append(found.Entries, t)
			}
			return nil
		}
		if ctx.Err() != nil || errors.Is(err, api.ErrBadRequest) || errors.Is(err, api.ErrForbidden) {
			return err
		}
		failed = append(failed, plain(err))
	}
	found.Problems = append(found.Problems, fmt.Sprintf("%s was not searched: %s", holders[0].Stream, strings.Join(failed, "; ")))
	return nil
}

func tracedLines(out term.Output, found *traceResult, f *traceFlags) []string {
	s := newDetailView(out)
	for _, e := range found.Entries {
		s.title(term.Strong, "offset %s of %s", term.Count(e.Offset), e.Log)
		if subject, ok := schedule.Subject(e.Subject); ok {
			e.Subject = subject
		}
		s.pair("subject", "%s", e.Subject)
		s.pair("state", "%s", e.Later.text())
		s.pair("written", "%s", e.Time.Format(time.RFC3339Nano))
		s.pair("size", "%s", term.Bytes(e.Size))
		s.pair("stored in", "%s", joined(e.Regions))
		s.pair("missing in", "%s", joined(e.Without))
		for _, g := range e.Groups {
			state := string(g.State)
			if g.DeadLettered {
				state = "dead-lettered"
			} else if g.SkippedCopy {
				state = "skipped as a copy"
			}
			s.pair("group "+g.Name, "%s, in %s", state, g.Region)
		}
	}
	lines := s.end()
	scanned := fmt.Sprintf("scanned %s messages in %s, from %s", term.Count(found.Read), plural(found.Logs, "log"), f.from)
	if f.to != "" {
		scanned += " to " + f.to
	}
	if len(found.Entries) == 0 {
		lines = append(lines, "no message has the id "+term.Clean(found.ID))
		scanned += "; search further back with --from 24h, or check the orphaned messages: geomq ledger ls"
	}
	lines = append(lines, out.Paint(term.Faint, scanned))
	for _, problem := range found.Problems {
		lines = append(lines, out.Paint(term.Warn, term.Clean("! "+problem)))
	}
	return lines
}
