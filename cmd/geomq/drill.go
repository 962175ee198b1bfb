package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/mirror/verify"
)

type drillFlags struct {
	operationFlags
	subject string
	hold    time.Duration
}

func newDrill(a *app) *cobra.Command {
	var f drillFlags
	cmd := &cobra.Command{
		Use:   "drill REGION",
		Short: "Rehearse a failover, and measure its RTO and RPO",
		Long: `drill checks that the deployment is healthy, drains REGION, fails back, and
verifies that the copies of all logs are equal. Applications fail over and back
as they would in any drain.

Meanwhile it publishes probe messages to --subject, first in REGION, and reads
them in every region. Choose a subject that a log stores and consumers ignore.
RTO is the longest time that a probe waited for its acknowledgement. RPO is the
number of acknowledged probes that are missing in any region. An unplanned
failure adds the time to detect it, and can lose the replication lag.

REGION fails back even if this command is interrupted or killed.

Exit codes: 0 nothing was lost and the logs are equal, or with --dry-run the
drill is possible; 5 refused or not confirmed, and nothing was changed; 1
otherwise.`,
		Example: `  geomq drill us-east --subject orders.drill --dry-run
  geomq drill us-east --subject orders.drill --hold 1m --yes --json`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.drill(cmd.Context(), &f, geo.Region(args[0])) },
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&f.subject, "subject", "", "`SUBJECT` of the probe messages (required)")
	cmd.Flags().DurationVar(&f.hold, "hold", 10*time.Second, "how long the region stays drained")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	return cmd
}

// drillReport is the JSON output of `geomq drill`.
type drillReport struct {
	Region geo.Region `json:"region"`
	Passed bool       `json:"passed"`
	// Seconds is the time from the start of the drain to the end of the failback.
	Seconds float64 `json:"seconds"`
	probeResult
	// Unequal lists the logs whose copies were not verified as equal.
	Unequal []string `json:"unequal_logs"`
}

func (a *app) drill(ctx context.Context, f *drillFlags, region geo.Region) error {
	if err := client.CheckTopic(f.subject); err != nil {
		return usagef("geomq drill needs --subject SUBJECT for its probe messages, such as orders.drill: %w", err)
	}
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	st, err := fetchStatus(ctx, d, admin.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	if err := checkDrill(&st); err != nil {
		return fmt.Errorf("%w; %w", err, errNothingDone)
	}
	op := admin.DrillRequest{Region: region, HoldSeconds: f.hold.Seconds(), Reason: f.reason}
	order := []operationFunc{func(dry bool) admin.Operation { op.DryRun = dry; return op }}
	plans, err := a.send(ctx, d, true, order)
	if err != nil {
		return err
	}
	log, err := probeLog(&st, region, f.subject)
	switch {
	case err != nil:
		return fmt.Errorf("%w; %w", err, errNothingDone)
	case f.dryRun:
		return a.printOutcomes(&f.operationFlags, plans)
	case !f.yes:
		if err := a.confirm(ctx, plans); err != nil {
			return err
		}
	}
	probes, err := startProbes(ctx, d, &st, log, f.subject)
	if err != nil {
		return fmt.Errorf("%w; %w", err, errNothingDone)
	}
	defer probes.close()
	began := time.Now()
	if _, err := a.send(ctx, d, false, order); err != nil {
		return err
	}
	report := drillReport{Region: region, Seconds: time.Since(began).Seconds()}
	if report.probeResult, err = probes.finish(ctx); cmp.Or(err, ctx.Err()) != nil {
		return fmt.Errorf("%s has failed back, but the probes could not be checked: %w", region, cmp.Or(err, ctx.Err()))
	}
	if report.Unequal, err = a.unequalLogs(ctx, d); err != nil {
		return fmt.Errorf("%s has failed back, but the logs could not be verified: %w", region, err)
	}
	if report.Passed = report.Lost+report.Failed+len(report.Unequal) == 0; f.json {
		err = a.printJSON(report)
	} else {
		err = a.printLines(report.lines(a.out))
	}
	if err == nil && !report.Passed {
		err = &quietExit{exitFailed}
	}
	return err
}

// checkDrill returns an error if a drill is not safe.
func checkDrill(st *admin.Status) error {
	problems := slices.Clone(st.Problems)
	for _, p := range st.Verdict.Troubles {
		if p.Grave {
			problems = append(problems, p.Text)
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("the deployment is not healthy: %s; see geomq status", strings.Join(problems, "; "))
	}
	for _, l := range st.Links {
		if l.Cause == admin.LinkPaused {
			return fmt.Errorf("the replication of %s to %s is paused; first run geomq link resume %s:%[2]s", l.Stream, l.To, l.Origin)
		}
	}
	return nil
}

// probeLog returns the region's log that stores the probes.
func probeLog(st *admin.Status, region geo.Region, subject string) (admin.Log, error) {
	for _, l := range st.Logs {
		if l.Region == region && l.Origin == region && len(l.Regions) > 1 && geo.Topics(l.Topics).Matches(subject) {
			return l, nil
		}
	}
	return admin.Log{}, fmt.Errorf("no replicated log of %s stores the subject %s; see geomq log ls", region, subject)
}

// unequalLogs compares the copies of all logs, as `geomq verify --quick` does.
func (a *app) unequalLogs(ctx context.Context, d *deployment) ([]string, error) {
	st, err := fetchStatus(ctx, d, admin.ScopeAll, requestTimeout)
	if err != nil {
		return nil, err
	}
	held, err := chooseLogs(&st, nil, d.credentials)
	unequal := []string{}
	for _, h := range held {
		v, failed := a.verifyOne(ctx, h, true)
		if err = errors.Join(err, failed); v.Outcome != verify.Clean {
			unequal = append(unequal, h.log.Stream())
		}
	}
	return unequal, err
}

func (r *drillReport) lines(out term.Output) []string {
	duration := func(seconds float64) string { return term.Duration(time.Duration(seconds * float64(time.Second))) }
	s, verdict, logs := newDetailView(out), "passed", "equal in all regions"
	if !r.Passed {
		verdict = "FAILED"
	}
	if len(r.Unequal) > 0 {
		logs = "not verified as equal: " + strings.Join(r.Unequal, ", ") + "; see geomq verify"
	}
	s.title(term.Strong, "the drill of %s %s", r.Region, verdict)
	s.pair("duration", "%s from the drain to the failback", duration(r.Seconds))
	s.pair("probes", "%d acknowledged during the drill, %d of them by other regions; %d failed", r.Acknowledged, r.FailedOver, r.Failed)
	s.pair("RTO", "%s, the longest wait of a producer", duration(r.RTOSeconds))
	if r.Lost == 0 {
		s.pair("RPO", "0 acknowledged messages lost")
	} else {
		s.pair("RPO", "%s did not reach all regions within %s; see geomq link ls", plural(r.Lost, "acknowledged message"), probeWait)
	}
	s.pair("replication lag", "at most %s", duration(r.LagSeconds))
	s.pair("logs", "%s", logs)
	return s.end()
}
