package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// run executes one command line and returns the exit code.
func run(ctx context.Context, a *app, args []string) int {
	root := newRoot(a)
	root.SetArgs(args)
	root.SetIn(a.in)
	root.SetOut(a.out)
	root.SetErr(a.err)
	started := false
	trackStart(root, &started)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && !started {
		err = &usageError{err}
	}
	a.report(cmd, err)
	return exitCode(err)
}

// trackStart makes every command set started when its RunE begins. Earlier errors are usage errors, which cobra does
// not mark as such.
func trackStart(cmd *cobra.Command, started *bool) {
	if work := cmd.RunE; work != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			*started = true
			return work(cmd, args)
		}
	}
	for _, child := range cmd.Commands() {
		trackStart(child, started)
	}
}

// report prints err. For a usage error it adds the valid values and a pointer to the help, or the list of subcommands.
func (a *app) report(cmd *cobra.Command, err error) {
	var usage *usageError
	var quiet *quietExit
	switch {
	case err == nil || errors.As(err, &quiet):
	case errors.As(err, &usage):
		if cmd.HasAvailableSubCommands() {
			a.notice("geomq: %s\n", err)
			fmt.Fprint(a.err, cmd.UsageString())
			return
		}
		a.notice("geomq: %s; see %s --help", explainUsage(err), cmd.CommandPath())
	default:
		a.notice("geomq: %s", explain(err))
	}
}

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "geomq",
		Short: "Active-active, multi-region messaging for NATS and RocketMQ clients",
		Long: `geomq is an active-active, multi-region messaging service. Producers publish to
their nearest region, and each log is replicated to the other regions with the
same offsets.

Commands find a deployment through --admin, the environment variable
GEOMQ_ADMIN, your running "geomq dev", or http://127.0.0.1:8300, in that order.
If the nodes use TLS, set GEOMQ_CERT, GEOMQ_KEY and GEOMQ_CA to files created by
"geomq cert". If they have a users file, set GEOMQ_USER and GEOMQ_PASSWORD.

Commands that make changes show a plan and ask for confirmation. --yes skips the
prompt, and --dry-run only shows the plan.`,
		Example: `  geomq dev                     # three regions on this machine
  geomq pub orders.created '{"id":1}' --region us-east
  geomq sub ORDERS --from beginning --region eu-west
  geomq status`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	asGroup(root)
	setHelpTemplates(root)
	addSection(root, "Try geomq", newDev(a), newBench(a))
	addSection(root, "Deploy", newPlan(a), newInit(a), newConfig(a), newDoctor(a), newServer(a), newGateway(a), newCert(a), newUser(a))
	addSection(root, "Publish and consume", newPub(a), newSub(a), newImport(a), newGroup(a), newDelayed(a), newBucket(a))
	addSection(root, "Observe and tune", a.withNodeLogin(newStatus(a)), newTop(a), newDashboard(a), newLink(a), newEvents(a), newTrace(a))
	addSection(root, "Fail over and back", newFailover(a), newFailback(a), newDrill(a), newRegion(a))
	addSection(root, "Maintain and repair", newLog(a), newBroker(a), newVerify(a), newLedger(a), newBackup(a), newRestore(a))
	root.AddCommand(newVersion(a), newMan(a), newKubernetes(a))
	acceptConfigDurations(root)
	return root
}

// asGroup makes cmd a command group, which is a usage error without a subcommand.
func asGroup(cmd *cobra.Command) {
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usagef("%s needs a command", cmd.CommandPath())
		}
		return usagef("unknown command %q for %s%s", args[0], cmd.CommandPath(), suggestions(cmd, args[0]))
	}
}

func suggestions(cmd *cobra.Command, typed string) string {
	cmd.SuggestionsMinimumDistance = 2
	if near := cmd.SuggestionsFor(typed); len(near) > 0 {
		return "; did you mean " + strings.Join(near, " or ") + "?"
	}
	return ""
}

// arguments validates the number of arguments. A name in brackets is optional.
func arguments(names ...string) cobra.PositionalArgs {
	needed := 0
	for _, name := range names {
		if !strings.HasPrefix(name, "[") {
			needed++
		}
	}
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < needed:
			return usagef("%s needs %s", cmd.CommandPath(), names[len(args)])
		case len(args) > len(names):
			return usagef("%s: %q is one argument too many", cmd.CommandPath(), args[len(names)])
		}
		return nil
	}
}
