package main

import (
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
)

func newPause(a *app) *cobra.Command {
	var f orderFlags
	var order admin.PauseLinksOrder
	period := time.Hour
	cmd := &cobra.Command{
		Use:   "pause FROM:TO",
		Short: "Have a region get nothing new of another one's logs for a while",
		Long: `pause lets the path from region FROM to region TO rest: TO keeps what it has of
FROM's logs, falls behind, and goes on from there when the time is over, by
itself. That survives restarts. Control logs and delayed messages are still
replicated, and the pause is suspended while TO stands in for FROM.

It is refused where no other region has what FROM took in last, since that would
be lost with FROM; --anyway does it nevertheless.` + orderHelp,
		Example: `  geomq link pause us-east:ap-south --for 2h --reason "backup window"
  geomq link pause us-east:ap-south --log AUDIT --for 30m --yes
  geomq link resume us-east:ap-south`,
		Args: arguments("FROM:TO"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPeriod(cmd, period); err != nil {
				return err
			}
			order.Seconds = uint64(period / time.Second)
			return a.pauseLinks(cmd, &f, order, args[0])
		},
	}
	periodFlags(cmd, &period, "for how long, 30d at most")
	cmd.Flags().BoolVar(&order.Anyway, "anyway", false, "pause it though no other region has the newest entries")
	a.pauseFlags(cmd, &f, &order)
	return cmd
}

func newResume(a *app) *cobra.Command {
	var f orderFlags
	var order admin.PauseLinksOrder
	cmd := &cobra.Command{
		Use:   "resume FROM:TO",
		Short: "Let links go on that were paused",
		Long: `resume ends what link pause has ordered for the same regions, for single logs,
too, or with --log for that log alone.` + orderHelp,
		Example: "  geomq link resume us-east:ap-south --yes",
		Args:    arguments("FROM:TO"),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.pauseLinks(cmd, &f, order, args[0]) },
	}
	a.pauseFlags(cmd, &f, &order)
	return cmd
}

func (a *app) pauseFlags(cmd *cobra.Command, f *orderFlags, order *admin.PauseLinksOrder) {
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar((*string)(&order.Log), "log", "", "only `LOG` (default: all of FROM's)")
	a.completeFlag(cmd, "log", &f.where, logNames)
}

func (a *app) pauseLinks(cmd *cobra.Command, f *orderFlags, order admin.PauseLinksOrder, path string) (err error) {
	if order.From, order.To, err = fromTo(path); err != nil {
		return err
	}
	if order.Log, err = logOf(order.Log, order.From); err != nil {
		return err
	}
	order.Reason = f.reason
	return a.order(cmd, f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
}
