package main

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/table"
	"geomq/geo"
)

// deadPage is how many dead letters are looked at.
const deadPage = 1000

func newDeadLetters(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dead-letters",
		Short: "Look at what a group gave up, and publish it again",
		Long: `dead-letters holds the commands about entries that a group with --max-deliver
has given up. For the log ORDERS they stand in the log ORDERS-DLQ, which every
region has, with headers that tell where an entry comes from and who gave it up.`,
		Example: "  geomq group dead-letters ls BILLING",
	}
	asGroup(cmd)
	cmd.AddCommand(newDeadList(a), newDeadRetry(a), newDeadRepublish(a))
	return cmd
}

func newDeadList(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "ls NAME",
		Short: "List the newest entries that a group gave up",
		Long: fmt.Sprintf(`ls lists the newest dead letters of the group NAME, %d at most: where each
stands, from where it comes, and in which region members gave it up.`, deadPage),
		Example: `  geomq group dead-letters ls BILLING
  geomq group dead-letters ls BILLING --json | jq '.dead_letters[].from'`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := a.find(cmd.Context(), f.where)
			if err != nil {
				return err
			}
			letters, err := deadLetters(cmd.Context(), d, args[0])
			switch {
			case err != nil:
				return err
			case f.json:
				return a.printJSON(map[string]any{"dead_letters": orEmpty(letters)})
			case len(letters) == 0:
				return a.printLines([]string{"the group has given nothing up"})
			}
			return a.printLines(deadTable(letters).Lines(a.out))
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.where)
	return cmd
}

func deadTable(letters []admin.DeadLetter) *table.Table {
	t := table.New(table.Column{Title: "DEAD LETTER"}, table.Column{Title: "FROM"}, table.Column{Title: "SUBJECT", Spare: 1},
		table.Column{Title: "GIVEN UP IN"}, table.Column{Title: "AT", Spare: 3}, table.Column{Title: "DELIVERED", Right: true, Spare: 2},
		table.Column{Title: "REASON", Spare: 1})
	for _, l := range letters {
		t.Row(table.Text(fmt.Sprintf("%s/%d", l.Log, l.Offset)), table.Text(l.From), table.Text(l.Subject), table.Text(string(l.Region)),
			table.Text(stampText(l.Time)), table.Text(fmt.Sprint(l.Deliveries)), table.Text(fmt.Sprintf("%.40s", cmp.Or(l.Reason, "no deliveries left"))))
	}
	return t
}

func newDeadRetry(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retry NAME",
		Short: "Deliver a group's dead letters again, to that group only",
		Long: `retry queues the dead letters of the group NAME for that group only. A message
that fails again becomes a dead letter again.

Members receive retries from the consumer NAME of the dead-letter streams, such
as ORDERS-DLQ@us-east, with the original subject in the header
Dead-Letter-Subject. client.Work and geomq.fetch read these streams already;
other members must fetch from them too.` + orderHelp,
		Example: "  geomq group dead-letters retry BILLING --dry-run",
	}
	return resendCommand(a, cmd, func(name string, region geo.Region, dry bool) admin.Order {
		return admin.RetryDeadOrder{Name: name, Region: region, DryRun: dry}
	})
}

func newDeadRepublish(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "republish NAME",
		Short: "Publish again what a group gave up",
		Long: `republish publishes the dead letters of the group NAME again, under the subjects
that they had, each in the region in which it was given up, and takes them out
of the log of dead letters. They are new entries: every group of that topic
works on them. To reach one group only, use geomq group dead-letters retry.` + orderHelp,
		Example: "  geomq group dead-letters republish BILLING --dry-run",
	}
	return resendCommand(a, cmd, func(name string, region geo.Region, dry bool) admin.Order {
		return admin.RepublishDeadOrder{Name: name, Region: region, DryRun: dry}
	})
}

// resendCommand makes cmd run an operation in each region that has dead letters of the group.
func resendCommand(a *app, cmd *cobra.Command, order func(name string, region geo.Region, dry bool) admin.Order) *cobra.Command {
	var f orderFlags
	cmd.Args = arguments("NAME")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := a.find(cmd.Context(), f.where)
		if err != nil {
			return err
		}
		letters, err := deadLetters(cmd.Context(), d, args[0])
		if err != nil {
			return err
		}
		var orders []planned
		known := map[geo.Region]bool{}
		for _, l := range letters {
			log, err := geo.ParseCommitLog(l.Log)
			if err != nil || known[log.Origin] {
				continue
			}
			known[log.Origin] = true
			orders = append(orders, func(dry bool) admin.Order { return order(args[0], log.Origin, dry) })
		}
		if len(orders) == 0 {
			return a.printLines([]string{"the group has given nothing up"})
		}
		if len(letters) == deadPage {
			a.notice("Only regions with one of the newest %d dead letters are asked. Run this again for the others.", deadPage)
		}
		_, err = a.carryOut(cmd.Context(), d, &f, orders...)
		return err
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.where)
	return cmd
}

func deadLetters(ctx context.Context, d *deployment, group string) ([]admin.DeadLetter, error) {
	return read(ctx, d, func(n *admin.Client) ([]admin.DeadLetter, error) { return n.DeadLetters(ctx, group, deadPage) })
}
