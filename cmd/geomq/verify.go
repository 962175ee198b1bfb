package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/mirror/verify"
)

// errNoSuchLog means that no region reports the log.
var errNoSuchLog = errors.New("no such log")

func newVerify(a *app) *cobra.Command {
	var w connectionFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "verify [LOG]",
		Short: "Verify that all copies of a log have the same messages at the same offsets",
		Long: `verify makes every region that holds LOG recompute digests from its stored
messages. It compares them block by block, with each other and with the recorded
seals. If they differ, it finds the first differing offset and shows each
region's version of that message. LOG is a log name (ORDERS, for all origins) or
one CommitLog (ORDERS@us-east). Without it, all logs are verified.

The exit code is 0 if all copies are equal, and 1 if they differ or one could
not be read completely.`,
		Example: `  geomq verify
  geomq verify ORDERS
  geomq verify ORDERS@us-east --json`,
		Args: arguments("[LOG]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runVerify(cmd.Context(), w, args, asJSON)
		},
	}
	w.flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object with the report of every log")
	a.completeFirst(cmd, &w, logNames)
	return cmd
}

// logVerification is the result for one CommitLog.
type logVerification struct {
	verify.Report
	// Sides holds each version of the first differing entry.
	Sides []sideEntry `json:"first_difference,omitempty"`
}

// verification is the JSON document of `geomq verify`.
type verification struct {
	Clean bool              `json:"clean"`
	Logs  []logVerification `json:"logs"`
}

func (a *app) runVerify(ctx context.Context, w connectionFlags, args []string, asJSON bool) error {
	d, err := a.find(ctx, w)
	if err != nil {
		return err
	}
	st, err := fetchStatus(ctx, d, admin.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	held, err := chooseLogs(&st, args, d.credentials)
	if err != nil {
		return err
	}
	document := verification{Clean: true}
	for _, h := range held {
		v, err := a.verifyOne(ctx, h)
		if err != nil {
			return fmt.Errorf("verify %s: %w", h.log, err)
		}
		document.Clean = document.Clean && v.Outcome == verify.Clean
		document.Logs = append(document.Logs, v)
		if asJSON {
			continue
		}
		if err := a.printLines(verifiedLines(a.out, h.log, v)); err != nil {
			return err
		}
	}
	if asJSON {
		if err := a.printJSON(document); err != nil {
			return err
		}
	}
	if !document.Clean {
		return &quietExit{exitFailed}
	}
	return nil
}

func (a *app) verifyOne(ctx context.Context, h heldLog) (logVerification, error) {
	progress := newVerifyProgress(a, h.log)
	report, err := verify.Verify(ctx, h.log, h.holders, progress.show)
	progress.clear()
	if err != nil {
		return logVerification{}, err
	}
	return logVerification{Report: report, Sides: h.sidesOf(ctx, &report)}, nil
}

// chooseLogs returns the logs that args select.
func chooseLogs(st *admin.Status, args []string, as credentials) ([]heldLog, error) {
	held, err := heldLogs(st, as)
	if err != nil {
		return nil, err
	}
	if len(args) > 0 {
		wanted := args[0]
		all := held
		held = nil
		for _, h := range all {
			if wanted == string(h.log.Log) || wanted == h.log.Stream() {
				held = append(held, h)
			}
		}
	}
	if len(held) > 0 {
		return held, nil
	}
	if len(args) == 0 {
		return nil, fmt.Errorf("%w: no region reports any log; define logs in the configuration", errNoSuchLog)
	}
	if _, err := geo.ParseCommitLog(args[0]); err != nil {
		if _, err := geo.ParseLogName(args[0]); err != nil {
			return nil, usagef("%w; write a log as ORDERS or ORDERS@us-east", err)
		}
	}
	return nil, fmt.Errorf("%w: %q; there are %s", errNoSuchLog, args[0], strings.Join(logNames(st), ", "))
}

// verifyProgress shows the progress of a long verification.
type verifyProgress struct {
	a         *app
	log       geo.CommitLog
	live      *term.Live
	lastShown time.Time
}

func newVerifyProgress(a *app, log geo.CommitLog) *verifyProgress {
	p := &verifyProgress{a: a, log: log, lastShown: a.now()}
	if a.err.Terminal {
		p.live = term.NewLive(a.err)
	}
	return p
}

const verifyRedrawInterval = 100 * time.Millisecond

func (p *verifyProgress) show(done, total uint64) {
	every := plainProgressInterval
	if p.live != nil {
		every = verifyRedrawInterval
	}
	now := p.a.now()
	if now.Sub(p.lastShown) < every {
		return
	}
	p.lastShown = now
	text := fmt.Sprintf("%s: %s of %s offsets compared", p.log, term.Count(done), term.Count(total))
	if p.live != nil {
		p.live.Show(text)
		return
	}
	p.a.notice("%s", text)
}

func (p *verifyProgress) clear() {
	if p.live != nil {
		p.live.Clear()
	}
}
