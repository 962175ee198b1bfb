package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

type backupEraseFlags struct {
	subject, before, reason string
	stopped                 []string
	dryRun, yes, json       bool
}

func newBackupErase(a *app) *cobra.Command {
	var f backupEraseFlags
	cmd := &cobra.Command{
		Use:   "erase ADDRESS LOG [OFFSETS]",
		Short: "Erase messages from all backups at an address",
		Long: `erase permanently removes a subject's messages, or those at OFFSETS, from every
backup of every region at ADDRESS. That includes their copies in merged views,
dead letters, delayed messages and ledgers. The backups stay restorable.

With --subject, LOG is a log (ORDERS), the messages of one origin
(ORDERS@us-east), or a bucket (KV_conf). OFFSETS is an offset (7), a range
(5-9), or a comma-separated list of them, in one CommitLog.

Delete the messages in the regions first, with geomq log purge or log delete.
Otherwise the next backup has them again, and a region that rejoins from an
erased backup can delete them everywhere.

erase also deletes the objects that no backup needs, and their old versions in a
versioned bucket. It names everything that it cannot search, rewrite or delete.

The command shows its plan and asks for confirmation. If it is interrupted, run
the same command again to finish it.

Exit codes: 0 nothing is left, or with --dry-run nothing is known to prevent
that; 5 not confirmed, and nothing was changed; 1 messages may be left.` + addressHelp,
		Example: `  geomq backup erase /backups ORDERS --subject 'orders.*.42' --reason "request 12"
  geomq backup erase s3://backups/geomq ORDERS@us-east 17,20-25 --dry-run
  geomq backup erase /backups KV_conf --subject '$KV.conf.anna' --before 1h`,
		Args: arguments("ADDRESS", "LOG", "[OFFSETS]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			selection, err := f.selection(args[1], args[2:], a.now())
			if err != nil {
				return err
			}
			return a.eraseFromBackups(cmd.Context(), &f, args[0], selection)
		},
	}
	cmd.Flags().StringVar(&f.subject, "subject", "", "erase the messages whose subject matches `FILTER`")
	cmd.Flags().StringVar(&f.before, "before", "", "with --subject: only messages stored before `TIME`, or before a duration ago")
	cmd.Flags().StringVar(&f.reason, "reason", "", "`TEXT` to store in each backup that changes")
	cmd.Flags().StringSliceVar(&f.stopped, "stopped", nil, "confirm that the unfinished backup or erasure `ID` no longer runs")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show the plan without changing anything")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&f.json, "json", false, "print the outcome as JSON")
	return cmd
}

func (f *backupEraseFlags) selection(log string, offsets []string, now time.Time) (s backup.Selection, err error) {
	if (f.subject != "") == (len(offsets) > 0) {
		return s, usagef("specify either OFFSETS or --subject")
	}
	if f.subject != "" && !strings.Contains(log, "@") {
		s.Part.Queue = geo.SoleQueue
		if s.Part.Log, err = geo.ParseLogName(log); err != nil {
			return s, usagef("%w; write a log as ORDERS or ORDERS@us-east", err)
		}
	} else if s.Part, err = parseCommitLogArg(log); err != nil {
		return s, err
	}
	if s.Part.Log.Internal() {
		return s, usagef("%s has geomq's own records, and no messages", log)
	}
	if f.subject == "" {
		if f.before != "" || s.Part.Compacted() { // without its newest revision, a key would revert to an older value
			return s, usagef("--before, and the keys of a bucket, need --subject instead of OFFSETS")
		}
		if s.Offsets, err = parseRanges(offsets); err != nil {
			return s, &usageError{err}
		}
		return s, nil
	}
	if s.Subject, err = parseFilter(f.subject); err != nil {
		return s, usagef("--subject: %w", err)
	}
	before, err := parseBound(f.before, "", now)
	if err != nil || before.Offset > 0 {
		return s, usagef("--before: %q is neither a time (2026-03-01T12:00:00Z) nor a duration before now (90s)", f.before)
	}
	s.Before = before.Time
	return s, nil
}

// erasureOutcome is the command's JSON.
type erasureOutcome struct {
	DryRun bool `json:"dry_run"`
	backup.EraseReport
}

func (a *app) eraseFromBackups(ctx context.Context, f *backupEraseFlags, address string, selection backup.Selection) error {
	in, err := store.Open(ctx, address)
	if err != nil {
		return err
	}
	defer store.Discard(in)
	bar := newBackupBar(a, "searching")
	eraser := backup.NewEraser(backup.EraseConfig{Store: in, Selection: selection, Reason: f.reason, Stopped: f.stopped, OnProgress: bar.show})
	report, err := eraser.Plan(ctx)
	bar.clear()
	if err != nil {
		return fmt.Errorf("%s: %w; nothing was changed", address, err)
	}
	if !f.dryRun && !f.yes {
		for _, line := range erasureLines(a.err, address, report, true) {
			a.notice("%s", line)
		}
		if err := a.confirm(ctx, nil); err != nil {
			return err
		}
	}
	if !f.dryRun {
		report, err = eraser.Erase(ctx)
		bar.clear()
		if err != nil {
			return fmt.Errorf("%s: %w; all backups are intact, and the same command finishes the erasure", address, err)
		}
	}
	if f.json {
		report.Backups = orEmpty(report.Backups)
		report.Left = orEmpty(report.Left)
		err = a.printJSON(erasureOutcome{DryRun: f.dryRun, EraseReport: *report})
	} else {
		err = a.printLines(erasureLines(a.out, address, report, f.dryRun))
	}
	if len(report.Left) > 0 {
		err = errors.Join(err, fmt.Errorf("the messages may remain in %s at %s", plural(len(report.Left), "object"), address))
	}
	return err
}

func erasureLines(out term.Output, address string, r *backup.EraseReport, planned bool) []string {
	head := "backup erase at " + address
	changed, deleted := "changed", "deleted"
	if planned {
		head += ", planned; nothing has been changed yet"
		changed, deleted = "to change", "to delete"
	}
	lines := []string{out.Paint(term.Strong, term.Clean(head))}
	t := term.NewTable(term.Column{Title: "  BACKUP"}, term.Column{Title: "MESSAGES AND COPIES", Right: true}, term.Column{Title: "OBJECTS", Right: true})
	for _, b := range r.Backups {
		t.Row(term.Text("  "+b.ID), term.Text(term.Count(b.Messages)), term.Text(term.Count(uint64(b.Objects))))
	}
	if t.Len() > 0 {
		lines = append(lines, t.Lines(out)...)
	}
	lines = append(lines, fmt.Sprintf("%s searched, %d %s; %s %s", plural(r.Searched, "backup"), len(r.Backups), changed, plural(r.Deleted, "object"), deleted))
	if len(r.ClientStreams) > 0 {
		lines = append(lines, term.Clean("these streams of clients take messages from the log, and are not changed: "+strings.Join(r.ClientStreams, ", ")))
	}
	for _, left := range r.Left {
		lines = append(lines, term.Clean(fmt.Sprintf("left: %s: %s", left.Object, left.Reason)))
	}
	return lines
}
