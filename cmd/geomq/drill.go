package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/client"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
	"geomq/internal/tool/copies"
	"geomq/internal/tool/drill"
	"geomq/mirror/verify"
)

// Environment variables with the credentials for probing RocketMQ listeners.
const (
	rocketMQKeyEnv    = "GEOMQ_ROCKETMQ_KEY"
	rocketMQSecretEnv = "GEOMQ_ROCKETMQ_SECRET_FILE"
)

type drillFlags struct {
	operationFlags
	subjects      []string
	gateways      []string
	skip          []string
	rocketMQTopic string
	hold          time.Duration
}

func newDrill(a *app) *cobra.Command {
	var f drillFlags
	cmd := &cobra.Command{
		Use:   "drill REGION",
		Short: "Rehearse a failover, and measure its RTO and RPO",
		Long: `drill checks that the deployment is healthy, drains REGION, fails back, and
verifies that the copies of all logs are equal. Applications fail over and back
as they would in any drain.

Meanwhile it probes each path that applications use, with clients at their
default settings: each log directly and through each gateway, a consumer at each
gateway, and the RocketMQ listeners. Only the logs of --subject store probes, so
choose a subject that consumers ignore. RocketMQ probes use the access key in
GEOMQ_ROCKETMQ_KEY, and its secret in the file GEOMQ_ROCKETMQ_SECRET_FILE.

RTO is the longest time that a producer waited. RPO is the number of
acknowledged probes that are missing in any region. An unplanned failure adds
the time to detect it, and can lose the replication lag, except in the logs that
the report lists with RPO 0.

REGION fails back even if this command is interrupted or killed.

Exit codes: 0 every path recovered, nothing was lost and the logs are equal, or
with --dry-run the drill is possible; 5 refused or not confirmed, or a path
cannot be probed, and nothing was drained or stored; 1 otherwise.`,
		Example: `  geomq drill us-east --subject orders.drill --dry-run
  geomq drill us-east --subject orders.drill --hold 1m --yes --json`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.drill(cmd.Context(), &f, geo.Region(args[0])) },
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringArrayVar(&f.subjects, "subject", nil, "`SUBJECT` of the stored probes (required); may be repeated for other logs")
	cmd.Flags().DurationVar(&f.hold, "hold", 10*time.Second, "how long the region stays drained; longer, up to 45s, while a path has not recovered")
	cmd.Flags().StringSliceVar(&f.gateways, "gateway", nil, "also probe the gateway at `HOST:PORT`, for one that lists its backends")
	cmd.Flags().StringSliceVar(&f.skip, "skip", nil, "do not probe these `PATHS`: addresses or hosts of gateways, logs, consumers or rocketmq; * matches any text")
	cmd.Flags().StringVar(&f.rocketMQTopic, "rocketmq-topic", drill.DefaultRocketMQTopic, "`TOPIC` of the RocketMQ probes")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	return cmd
}

func (a *app) drill(ctx context.Context, f *drillFlags, region geo.Region) error {
	if err := f.check(); err != nil {
		return err
	}
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	st, err := fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	if err := drill.CheckHealth(&st); err != nil {
		return fmt.Errorf("%w; %w", err, errNothingDone)
	}
	op := api.DrillRequest{Region: region, HoldSeconds: f.hold.Seconds(), Reason: f.reason}
	plans, err := a.send(ctx, d, true, []api.Operation{op})
	if err != nil {
		return err
	}
	plan, err := drill.NewPlan(ctx, &st, drill.Options{
		Region: region, Subjects: f.subjects, RocketMQTopic: f.rocketMQTopic, Gateways: f.gateways, Skip: f.skip,
	})
	if err != nil {
		return fmt.Errorf("%w; %w", err, errNothingDone)
	}
	access, err := a.drillAccess(d, &st, f, region)
	if err != nil {
		return err
	}
	if err := drill.Check(ctx, plan, access); err != nil {
		return fmt.Errorf("%w; %w", err, errNothingDone)
	}
	if f.dryRun || !f.yes {
		a.notice("The drill would probe %s.", term.Clean(plan.String()))
		for _, warning := range plan.Warnings {
			a.notice("warning: %s", term.Clean(warning))
		}
	}
	switch {
	case f.dryRun:
		return a.printOutcomes(&f.operationFlags, plans)
	case !f.yes:
		if err := a.confirm(ctx, plans); err != nil {
			return err
		}
	}
	probes, err := drill.Start(ctx, plan, access)
	if err != nil {
		return fmt.Errorf("%w; %s was not drained, but probes may have been stored", err, region)
	}
	defer probes.Close()

	send := func(op api.Operation, observe api.Report) error {
		_, err := a.send(ctx, d, false, []api.Operation{op}, observe)
		return err
	}
	began := time.Now()
	err = probes.DrainAndFailBack(ctx, d.node, op, f.hold, send)
	if nothingChanged(err) { // it is not wrapped, because the probes are a change
		return fmt.Errorf("%v; %s was not drained, but probes were stored", err, region)
	}
	if err != nil {
		return err
	}
	report := drillReport{Region: region, Seconds: time.Since(began).Seconds(), Warnings: orEmpty(plan.Warnings)}
	report.Result, err = probes.Finish(ctx)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return fmt.Errorf("%s has failed back, but the probes could not be checked: %w", region, err)
	}
	st, err = fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
	if err == nil {
		report.RPOZeroLogs = orEmpty(st.Verdict.RPOZeroLogs(region))
		report.Unequal, err = a.unequalLogs(ctx, d, &st)
	}
	if err != nil {
		return fmt.Errorf("%s has failed back, but the logs could not be verified: %w", region, err)
	}
	report.Passed = report.OK() && len(report.Unequal) == 0
	return a.printDrill(f, &report)
}

// check validates the flags.
func (f *drillFlags) check() error {
	const usage = "geomq drill needs --subject SUBJECT for its probe messages, such as orders.drill"
	if len(f.subjects) == 0 {
		return usagef(usage)
	}
	for _, subject := range f.subjects {
		if err := client.CheckTopic(subject); err != nil {
			return usagef(usage+": %w", err)
		}
	}
	for _, address := range f.gateways {
		if _, _, err := net.SplitHostPort(address); err != nil || strings.Contains(address, "/") {
			return usagef("--gateway needs HOST:PORT, not %q", address)
		}
	}
	return nil
}

// drillAccess returns the addresses and credentials of the probes.
func (a *app) drillAccess(d *deployment, st *api.Status, f *drillFlags, region geo.Region) (drill.Access, error) {
	home, err := d.brokers(st, region)
	if err != nil {
		return drill.Access{}, err
	}
	access := drill.Access{
		Since:    st.At.Add(-time.Minute), // allows for clock skew
		RocketMQ: drill.RocketMQAccess{Topic: f.rocketMQTopic, TLS: home.secure},
		Brokers: func(region geo.Region) (string, client.Options, error) {
			found, err := d.brokers(st, region)
			return found.url, found.options(), err
		},
	}
	access.RocketMQ.AccessKey, _ = a.lookup(rocketMQKeyEnv)
	file, _ := a.lookup(rocketMQSecretEnv)
	if (access.RocketMQ.AccessKey == "") != (file == "") {
		return drill.Access{}, usagef("%s requires %s; set both or neither", rocketMQKeyEnv, rocketMQSecretEnv)
	}
	if file != "" {
		secret, err := sys.ReadSmallFile(file)
		if err != nil {
			return drill.Access{}, usagef("%s: %w", rocketMQSecretEnv, err)
		}
		access.RocketMQ.Secret = strings.TrimSpace(strings.TrimPrefix(string(secret), "\ufeff"))
	}
	return access, nil
}

// unequalLogs compares the copies of all logs, as `geomq verify --quick` does.
func (a *app) unequalLogs(ctx context.Context, d *deployment, st *api.Status) ([]string, error) {
	held, err := chooseLogs(st, nil, d.credentials)
	unequal := []string{}
	for _, h := range held {
		v, failed := a.verifyOne(ctx, h, copies.Seals)
		err = errors.Join(err, failed)
		if v.Outcome != verify.Clean {
			unequal = append(unequal, h.ID.Stream())
		}
	}
	return unequal, err
}
