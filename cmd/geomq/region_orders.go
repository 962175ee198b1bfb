package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/states"
)

func newDrain(a *app) *cobra.Command {
	var f orderFlags
	var without []string
	cmd := &cobra.Command{
		Use:   "drain REGION",
		Short: "Hand a region's work over without loss, so that it may be stopped",
		Long: `drain closes the logs of REGION to producers, waits until every other region has
all entries, and has the next region stand in. Then REGION may be stopped. When
it is started again its work comes home by itself; "geomq failback" brings it
home without a restart.

A drain that is broken off, by Ctrl-C too, opens the logs again. One that waits
for a region that is far behind or away goes on without it with --without.` + orderHelp,
		Example: `  geomq region drain us-east --dry-run
  geomq region drain us-east --reason "new kernel" --yes
  geomq region drain us-east --without ap-south`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order := admin.DrainRegionOrder{Region: geo.Region(args[0]), Reason: f.reason}
			for _, r := range without {
				order.Without = append(order.Without, geo.Region(r))
			}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringSliceVar(&without, "without", nil, "`REGION` that need not have all entries; may be repeated")
	a.completeFirst(cmd, &f.where, regionNames)
	a.completeFlag(cmd, "without", &f.where, regionNames)
	return cmd
}

func newFailover(a *app) *cobra.Command {
	var f orderFlags
	var order admin.FailoverOrder
	var from, to string
	cmd := &cobra.Command{
		Use:   "failover --from REGION",
		Short: "Have another region do the work of one that is lost",
		Long: `failover gives the work of a lost region to another one. By default that happens
by itself within seconds, when a majority of regions and witnesses hears nothing
of it, or it has lost its quorum, its master or its storage.
This command is for what a majority can't or must not decide alone:
failover.takeover is manual, too few voters are left, or another region than the
next one is to do it.

A region that answers and reports no fault is refused: "geomq region drain"
hands its work over without loss. --force fails it over anyway, until "geomq
failback". Messages in flight may then be processed twice.

Where those that don't answer are half of the voters or more, they
could have decided something else among themselves. --stopped says that you have
made sure that they are stopped.` + orderHelp,
		Example: `  geomq failover --from us-east --dry-run
  geomq failover --from us-east --to ap-south --yes
  geomq failover --from us-east --stopped --reason "the site burns"`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if from == "" {
				return usagef("geomq failover needs --from REGION: the one that is lost")
			}
			order.From, order.To, order.Reason = geo.Region(from), geo.Region(to), f.reason
			d, err := a.find(cmd.Context(), f.where)
			if err != nil {
				return err
			}
			if to == "" {
				st, err := ask(cmd.Context(), d, admin.ScopeLocal, askTimeout)
				if err != nil {
					return err
				}
				if order.To, err = nextRegion(&st, order.From); err != nil {
					return err
				}
			}
			if _, err := order.In(); err != nil {
				return &usageError{err}
			}
			_, err = a.carryOut(cmd.Context(), d, &f, func(dry bool) admin.Order { order.DryRun = dry; return order })
			return err
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&from, "from", "", "`REGION` that is lost (required)")
	cmd.Flags().StringVar(&to, "to", "", "`REGION` that does its work (default: the next one that serves)")
	cmd.Flags().BoolVar(&order.Stopped, "stopped", false, "whoever does not answer is stopped for sure")
	cmd.Flags().BoolVar(&order.Force, "force", false, "fail over even if the region answers; it does not fail back automatically")
	a.completeFlag(cmd, "from", &f.where, regionNames)
	a.completeFlag(cmd, "to", &f.where, regionNames)
	return cmd
}

// nextRegion is the first region behind a lost one, in the configured order, that
// serves.
func nextRegion(st *admin.Status, from geo.Region) (geo.Region, error) {
	var regions []admin.Region
	var names []geo.Region
	for _, r := range st.Regions {
		if r.Configured {
			regions, names = append(regions, r), append(names, r.Name)
		}
	}
	at := slices.IndexFunc(regions, func(r admin.Region) bool { return r.Name == from })
	if at < 0 {
		return "", &usageError{admin.NoRegion(from, names)}
	}
	for i := 1; i < len(regions); i++ {
		if r := regions[(at+i)%len(regions)]; r.Standing.State == states.Up && r.State == admin.RegionUp {
			return r.Name, nil
		}
	}
	return "", errors.Join(errNothingDone, usagef("no other region serves; see geomq region ls"))
}

func newFailback(a *app) *cobra.Command {
	var f orderFlags
	var stopped bool
	cmd := &cobra.Command{
		Use:   "failback REGION",
		Short: "Bring a region's work home now",
		Long: `failback has REGION take its work back from the region that stands in for it,
and opens its logs if they were drained. By default that happens by itself when
it has been well for failover.home_after; this command doesn't wait for that. It
is refused while REGION has not caught up with the others, or they with it.

Where half of the voters or more don't answer, --stopped says that you have made
sure that they are stopped.` + orderHelp,
		Example: `  geomq failback us-east --dry-run
  geomq failback us-east --yes`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order := admin.FailbackOrder{Region: geo.Region(args[0]), Stopped: stopped, Reason: f.reason}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().BoolVar(&stopped, "stopped", false, "whoever does not answer is stopped for sure")
	a.completeFirst(cmd, &f.where, regionNames)
	return cmd
}
