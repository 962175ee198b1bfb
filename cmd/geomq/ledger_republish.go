package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"geomq/internal/admin/api"
	"geomq/internal/tool/ledgers"
)

// maxRepublish limits the records that one command reads from a ledger.
const maxRepublish = 1_000_000

func newRepublish(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "republish [ID...]",
		Short: "Republish the orphaned messages that wait for an operator",
		Long: `republish publishes messages from a ledger, with their original keys, to the log
of the same name in the ledger's region. For example, a message of
ORDERS@us-east in the ledger of eu-west goes to ORDERS@eu-west, and is
replicated from there. A message that is in several ledgers is published from
only one, preferably its origin's. Messages that were already republished are
skipped, and so are those that a producer has resent to their origin, those that
a purge covers, and delayed messages that the ledger shows as dropped.

Select messages by ID ("geomq ledger ls"), or use --log for all messages of a
CommitLog that have not been republished.` + operationHelp,
		Example: `  geomq ledger republish ORDERS@us-east/1/42
  geomq ledger republish --log ORDERS@us-east --dry-run
  geomq ledger republish --log ORDERS@us-east --region eu-west --yes`,
	}
	a.selectOrphans(cmd, a.republish)
	return cmd
}

func newDiscard(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard [ID...]",
		Short: "Give up orphaned messages, so that they are never republished",
		Long: `discard closes the records of messages in all ledgers without publishing them.
No consumer receives them, geomq status no longer fails because of them, and
retention removes them later.

Select messages by ID ("geomq ledger ls"), or use --log for all messages of a
CommitLog that have not been republished.` + operationHelp,
		Example: `  geomq ledger discard ORDERS@us-east/1/42
  geomq ledger discard --log ORDERS@us-east --dry-run`,
	}
	a.selectOrphans(cmd, a.discard)
	return cmd
}

// orphanSelection has the records that a command has read, and the IDs that it names. Without IDs, it selects all records.
type orphanSelection struct {
	d       *deployment
	flags   *operationFlags
	records []api.LedgerRecord
	ids     []string
}

// selectOrphans gives cmd the arguments and flags that select ledger records, and makes it call run with them.
func (a *app) selectOrphans(cmd *cobra.Command, run func(context.Context, orphanSelection) error) {
	var f operationFlags
	var region, log string
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		if (len(ids) == 0) == (log == "") {
			return usagef("geomq ledger %s needs either IDs or --log LOG", cmd.Name())
		}
		if err := ledgerIDs(ids); err != nil {
			return err
		}
		if log != "" {
			if _, err := parseCommitLogArg(log); err != nil {
				return err
			}
		}
		d, err := a.find(cmd.Context(), f.connectionFlags)
		if err != nil {
			return err
		}
		records, err := a.readOrphans(cmd.Context(), d, region, log)
		if err != nil {
			return err
		}
		return run(cmd.Context(), orphanSelection{d: d, flags: &f, records: records, ids: ids})
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "only from the ledgers of `REGION`")
	cmd.Flags().StringVar(&log, "log", "", "all messages of the CommitLog `LOG` that have not been republished")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "log", &f.connectionFlags, streamNames)
}

func (a *app) readOrphans(ctx context.Context, d *deployment, region, log string) ([]api.LedgerRecord, error) {
	set, err := locateLedgers(ctx, d, region)
	if err != nil {
		return nil, err
	}
	found, err := set.Read(ctx, api.LedgerQuery{Stream: log}, maxRepublish)
	if err != nil {
		return nil, err
	}
	for _, p := range found.Problems {
		a.notice("! %s", p)
	}
	return found.Records, nil
}

func (a *app) discard(ctx context.Context, s orphanSelection) error {
	ops, err := ledgers.PlanDiscard(s.records, s.ids, time.Now())
	if err != nil {
		return err
	}
	_, err = a.executeAny(ctx, s.d, s.flags, ops)
	return err
}

func (a *app) republish(ctx context.Context, s orphanSelection) error {
	plan, err := ledgers.PlanRepublish(s.records, s.ids)
	if err != nil {
		return err
	}
	outcomes, err := a.executeAny(ctx, s.d, s.flags, plan.Operations())
	if s.flags.dryRun {
		return err
	}
	return errors.Join(err, plan.MarkRepublished(ctx, s.d.node, outcomes))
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
