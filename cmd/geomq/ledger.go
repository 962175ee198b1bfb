package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/ledgers"
)

func newLedger(a *app) *cobra.Command {
	ledger := &cobra.Command{
		Use:   "ledger",
		Short: "List and republish orphaned messages",
		Long: `ledger manages orphaned messages: messages that were acknowledged but are no
longer in their log, such as a tail that an origin lost and a replica had. Each
region keeps them in a ledger; a master and its slave have one each. They are
republished automatically, except those of buckets, of logs with hold_orphans,
and those in doubt after a repair. geomq status fails until an operator
republishes or discards these, and retention does not remove them.`,
		Example: "  geomq ledger ls",
	}
	asGroup(ledger)
	ledger.AddCommand(newLedgerList(a), newLedgerShow(a), newRepublish(a), newDiscard(a))
	return ledger
}

type ledgerFlags struct {
	connectionFlags
	region string
	open   bool
	limit  int
	json   bool
}

func newLedgerList(a *app) *cobra.Command {
	var f ledgerFlags
	cmd := &cobra.Command{
		Use:   "ls [LOG]",
		Short: "List the messages in the ledgers",
		Long: `ls lists the ledgers of all regions, or of one. It shows each message's original
position, why it is no longer there, and where it was republished. A message may
be in several ledgers. LOG is one CommitLog (ORDERS@us-east).`,
		Example: `  geomq ledger ls
  geomq ledger ls ORDERS@us-east --open
  geomq ledger ls --region eu-west --json | jq -r '.records[].id'`,
		Args: arguments("[LOG]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, err := optionalLog(args)
			if err != nil {
				return err
			}
			if f.limit < 1 {
				return usagef("--limit must be at least 1")
			}
			return a.listLedgers(cmd.Context(), &f, stream)
		},
	}
	f.connectionFlags.flags(cmd)
	cmd.Flags().StringVar(&f.region, "region", "", "only the ledgers of `REGION`")
	cmd.Flags().BoolVar(&f.open, "open", false, "only messages that have not been republished")
	cmd.Flags().IntVar(&f.limit, "limit", 1000, "list at most `N` messages of each ledger")
	cmd.Flags().BoolVar(&f.json, "json", false, "print {\"records\":[…]}")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func optionalLog(args []string) (string, error) {
	if len(args) == 0 {
		return "", nil
	}
	log, err := parseCommitLogArg(args[0])
	return log.Stream(), err
}

func (a *app) listLedgers(ctx context.Context, f *ledgerFlags, stream string) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	set, err := locateLedgers(ctx, d, f.region)
	if err != nil {
		return err
	}
	all, err := set.Read(ctx, api.LedgerQuery{Stream: stream, Open: f.open}, f.limit)
	if err != nil {
		return err
	}
	if f.json {
		all.Records = orEmpty(all.Records)
		err = a.printJSON(all)
	} else {
		err = a.printLines(ledgerListLines(a.out, all))
	}
	if err != nil {
		return err
	}
	return failIfIncomplete(all.Problems)
}

func ledgerListLines(out term.Output, all ledgers.Listing) []string {
	var lines []string
	switch {
	case len(all.Records) > 0:
		lines = ledgerTable(all.Records).Lines(out)
	case len(all.Problems) > 0:
		lines = []string{"the ledgers that could be read are empty"}
	default:
		lines = []string{"the ledger is empty: there are no orphaned messages"}
	}
	return append(lines, problemLines(out, &api.Status{Problems: all.Problems})...)
}

// locateLedgers returns the ledgers of region, or of all regions if it is empty.
func locateLedgers(ctx context.Context, d *deployment, region string) (*ledgers.Set, error) {
	st, err := fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return nil, err
	}
	if region == "" {
		return ledgers.Locate(d, &st, nil), nil
	}
	only, err := regionOf(&st, geo.Region(region))
	if err != nil {
		return nil, err
	}
	return ledgers.Locate(d, &st, &only), nil
}

func ledgerTable(records []api.LedgerRecord) *term.Table {
	t := term.NewTable(
		term.Column{Title: "ID"}, term.Column{Title: "LEDGER OF"}, term.Column{Title: "WRITTEN", DropPriority: 2}, term.Column{Title: "FOUND", DropPriority: 5},
		term.Column{Title: "SUBJECT"}, term.Column{Title: "SIZE", Right: true, DropPriority: 4}, term.Column{Title: "KEY", DropPriority: 6},
		term.Column{Title: "REPUBLISHED"}, term.Column{Title: "REASON", DropPriority: 1},
	)
	for _, r := range records {
		t.Row(term.Text(r.ID), term.Text(ledgers.RefOf(r).String()), term.Text(formatTime(r.Time)), term.Text(formatTime(r.Found)),
			term.Text(r.Subject), term.Text(term.Bytes(r.Size)), term.Text(r.Key), republishedCell(r.Again), term.Text(r.Reason))
	}
	return t
}

// republishedCell shows where a record was republished, e.g. "ORDERS@eu-west/1/1204".
func republishedCell(again *api.Republished) term.Cell {
	if again == nil {
		return term.Cell{Text: "no", Style: term.Warn}
	}
	return term.Cell{Text: again.As, Style: term.Good}
}

// ledgerIDs validates IDs of the form "<stream>/<epoch>/<offset>", optionally followed by a digest prefix.
func ledgerIDs(ids []string) error {
	for _, id := range ids {
		parts := strings.Split(id, "/")
		if len(parts) != 3 && len(parts) != 4 {
			return usagef("%q is not a ledger ID such as ORDERS@us-east/1/42; see geomq ledger ls", id)
		}
		if _, err := parseCommitLogArg(parts[0]); err != nil {
			return err
		}
	}
	return nil
}
