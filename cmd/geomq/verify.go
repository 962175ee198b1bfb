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
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/tool/copies"
	"geomq/mirror/verify"
)

// errNoSuchLog means that no region reports the log.
var errNoSuchLog = errors.New("no such log")

func newVerify(a *app) *cobra.Command {
	var w connectionFlags
	var asJSON, quick, brokers bool
	cmd := &cobra.Command{
		Use:   "verify [LOG]",
		Short: "Verify that a log has the same messages at the same offsets in all regions",
		Long: `verify makes every region that holds LOG recompute digests from its stored
messages. It compares them block by block, with each other and with the recorded
seals. If they differ, it finds the first differing offset and shows each
region's version of that message. LOG is a log name (ORDERS, for all origins) or
one CommitLog (ORDERS@us-east). Without it, all logs are verified.

verify reads every broker's copy, and names a follower REGION/NODE. With
--brokers=false it reads only the leader's copy in each region. The output lists
the brokers that were read. A block in it is 1,024 offsets.

With --quick it compares the leaders' stored seals, and reads only the messages
that are not sealed yet or known to be damaged. That does not detect a message
that changed on disk since its block was last scrubbed, so it shows when that
was.

The exit code is 0 if all copies are equal, and 1 if they differ or one could
not be read completely.`,
		Example: `  geomq verify
  geomq verify ORDERS --quick
  geomq verify ORDERS@us-east --json`,
		Args: arguments("[LOG]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			depth := copies.Leaders
			switch {
			case quick && brokers && cmd.Flags().Changed("brokers"):
				return usagef("--brokers reads all messages, so it cannot be combined with --quick")
			case quick:
				depth = copies.Seals
			case brokers:
				depth = copies.AllBrokers
			}
			return a.runVerify(cmd.Context(), w, args, asJSON, depth)
		},
	}
	w.flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object with the report of every log")
	cmd.Flags().BoolVar(&quick, "quick", false, "compare stored seals instead of reading sealed messages")
	cmd.Flags().BoolVar(&brokers, "brokers", true, "read the copy of every broker; if false, only one in each region")
	a.completeFirst(cmd, &w, logNames)
	return cmd
}

// verification is the JSON document of `geomq verify`.
type verification struct {
	Clean bool                  `json:"clean"`
	Logs  []copies.Verification `json:"logs"`
}

func (a *app) runVerify(ctx context.Context, w connectionFlags, args []string, asJSON bool, depth copies.Depth) error {
	d, err := a.find(ctx, w)
	if err != nil {
		return err
	}
	st, err := fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	held, err := chooseLogs(&st, args, d.credentials)
	if err != nil {
		return err
	}
	document := verification{Clean: true}
	for _, h := range held {
		v, err := a.verifyOne(ctx, h, depth)
		if err != nil {
			return fmt.Errorf("verify %s: %w", h.ID, err)
		}
		document.Clean = document.Clean && v.Outcome == verify.Clean
		document.Logs = append(document.Logs, v)
		if asJSON {
			continue
		}
		if err := a.printLines(verifiedLines(a.out, h.ID, v)); err != nil {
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

func (a *app) verifyOne(ctx context.Context, h copies.Log, depth copies.Depth) (copies.Verification, error) {
	progress := newScanProgress(a, h.ID.String(), "offsets compared")
	v, err := h.Verify(ctx, depth, progress.show)
	progress.clear()
	if err != nil {
		return copies.Verification{}, err
	}
	v.Sides = h.Sides(ctx, &v.Report, plain)
	return v, nil
}

// chooseLogs returns the logs that args select.
func chooseLogs(st *api.Status, args []string, as credentials) ([]copies.Log, error) {
	connect := func(url string) (*apiclient.Client, error) { return as.login.Client(url, as.secure) }
	held, err := copies.Find(st, connect, func(r *api.Region) string { return regionState(r).Text })
	if err != nil {
		return nil, err
	}
	if len(args) > 0 {
		wanted := args[0]
		all := held
		held = nil
		for _, h := range all {
			if wanted == string(h.ID.Log) || wanted == h.ID.Stream() {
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

// scanProgress shows how much of a log a long command has read.
type scanProgress struct {
	a         *app
	log, unit string
	live      *term.Live
	lastShown time.Time
}

func newScanProgress(a *app, log, unit string) *scanProgress {
	p := &scanProgress{a: a, log: log, unit: unit, lastShown: a.now()}
	if a.err.Terminal {
		p.live = term.NewLive(a.err)
	}
	return p
}

const scanRedrawInterval = 100 * time.Millisecond

func (p *scanProgress) show(done, total uint64) {
	every := plainProgressInterval
	if p.live != nil {
		every = scanRedrawInterval
	}
	now := p.a.now()
	if now.Sub(p.lastShown) < every {
		return
	}
	p.lastShown = now
	text := fmt.Sprintf("%s: %s of %s %s", p.log, term.Count(done), term.Count(total), p.unit)
	if p.live != nil {
		p.live.Show(text)
		return
	}
	p.a.notice("%s", text)
}

func (p *scanProgress) clear() {
	if p.live != nil {
		p.live.Clear()
	}
}
