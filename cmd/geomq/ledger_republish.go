package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"geomq/internal/admin/api"
	"geomq/internal/tool/ledgers"
)

// maxRepublish limits the records that one command reads from a ledger.
const maxRepublish = 1_000_000

func newRepublish(a *app) *cobra.Command {
	var f operationFlags
	var region, log string
	cmd := &cobra.Command{
		Use:   "republish [ID...]",
		Short: "Republish orphaned messages, each at most once",
		Long: `republish publishes messages from a ledger, with their original keys, to the log
of the same name in the ledger's region. For example, a message of
ORDERS@us-east in the ledger of eu-west goes to ORDERS@eu-west, and is
replicated from there. A message that is in several ledgers is published from
only one, preferably its origin's. Messages that were already republished are
skipped, and so are messages of the region's own log that a producer has resent
with the same Nats-Msg-Id.

Select messages by ID ("geomq ledger ls"), or use --log for all messages of a
CommitLog that have not been republished.` + operationHelp,
		Example: `  geomq ledger republish ORDERS@us-east/1/42
  geomq ledger republish --log ORDERS@us-east --dry-run
  geomq ledger republish --log ORDERS@us-east --region eu-west --yes`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if (len(ids) == 0) == (log == "") {
				return usagef("geomq ledger republish needs either IDs or --log LOG")
			}
			if err := ledgerIDs(ids); err != nil {
				return err
			}
			if log != "" {
				if _, err := parseCommitLogArg(log); err != nil {
					return err
				}
			}
			return a.republish(cmd.Context(), &f, region, log, ids)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "only from the ledgers of `REGION`")
	cmd.Flags().StringVar(&log, "log", "", "all messages of the CommitLog `LOG` that have not been republished")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "log", &f.connectionFlags, streamNames)
	return cmd
}

func (a *app) republish(ctx context.Context, f *operationFlags, region, log string, ids []string) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	set, err := locateLedgers(ctx, d, region)
	if err != nil {
		return err
	}
	found, err := set.Read(ctx, api.LedgerQuery{Stream: log}, maxRepublish)
	if err != nil {
		return err
	}
	for _, p := range found.Problems {
		a.notice("! %s", p)
	}
	plan, err := ledgers.PlanRepublish(found.Records, ids)
	if err != nil {
		return err
	}
	outcomes, err := a.executeAny(ctx, d, f, plan.Operations())
	if f.dryRun {
		return err
	}
	return errors.Join(err, plan.MarkRepublished(ctx, d.node, outcomes))
}

// executeAny is like execute but accepts an empty list.
func (a *app) executeAny(ctx context.Context, d *deployment, f *operationFlags, ops []api.Operation) ([]api.Outcome, error) {
	switch {
	case len(ops) > 0:
		return a.execute(ctx, d, f, ops...)
	case f.json:
		return nil, a.printOutcomes(f, nil)
	}
	return nil, a.printLines([]string{"nothing to do: the ledgers that could be read have no messages left to republish"})
}
