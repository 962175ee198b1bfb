package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

func newDrain(a *app) *cobra.Command {
	var f operationFlags
	var without []string
	cmd := &cobra.Command{
		Use:   "drain REGION",
		Short: "Fail a region over without data loss, so that it can be stopped",
		Long: `drain closes the logs of REGION to producers, waits until all other regions have
its messages, and fails over to another region. REGION can then be stopped. It
fails back automatically once all of its running nodes have restarted. If the
others have, stopping the last node therefore ends the drain. "geomq failback"
ends it without a restart. NATS clients without a gateway stay in REGION.

If the drain is interrupted, for example by Ctrl-C, the logs are reopened. Use
--without to skip waiting for a region that is lagging or unreachable.` + operationHelp,
		Example: `  geomq region drain us-east --dry-run
  geomq region drain us-east --reason "new kernel" --yes
  geomq region drain us-east --without ap-south`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.DrainRegionRequest{Region: geo.Region(args[0]), Reason: f.reason}
			for _, r := range without {
				op.Without = append(op.Without, geo.Region(r))
			}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringSliceVar(&without, "without", nil, "do not wait for `REGION` to catch up; may be repeated")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "without", &f.connectionFlags, regionNames)
	return cmd
}

func newFailover(a *app) *cobra.Command {
	var f operationFlags
	var op api.FailoverRequest
	var from, to string
	cmd := &cobra.Command{
		Use:   "failover REGION",
		Short: "Fail over a region that is down to another region",
		Long: `failover moves the work of the failed REGION to another region. By default this
happens automatically within seconds, when a majority of regions and witnesses
cannot reach it, or when it has lost its quorum, its master or its storage. Use
this command if failover.takeover is manual, if too few voters are left for a
majority, or to choose the failover region yourself with --to.

It is refused for a region that is reachable and healthy; use "geomq region
drain", which loses no data. --force fails the region over anyway, until "geomq
failback". Messages in flight may then be processed twice.

If half or more of the voters are unreachable, they could have made a
conflicting decision. --stopped confirms that you have verified that they are
stopped.` + operationHelp,
		Example: `  geomq failover us-east --dry-run
  geomq failover us-east --to ap-south --yes
  geomq failover us-east --stopped --reason "data center fire"`,
		Args: arguments("[REGION]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				if from != "" && from != args[0] {
					return usagef("name the failed region either as REGION or with --from; --to names the failover region")
				}
				from = args[0]
			}
			if from == "" {
				return usagef("geomq failover needs REGION: the failed region")
			}
			op.From = geo.Region(from)
			op.To = geo.Region(to)
			op.Reason = f.reason
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			if to == "" {
				st, err := fetchStatus(cmd.Context(), d, api.ScopeLocal, requestTimeout)
				if err != nil {
					return err
				}
				if op.To, err = nextRegion(&st, op.From); err != nil {
					return err
				}
			}
			if _, err := op.In(); err != nil {
				return &usageError{err}
			}
			_, err = a.execute(cmd.Context(), d, &f, op)
			return err
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&from, "from", "", "the failed `REGION`, instead of the argument")
	cmd.Flags().StringVar(&to, "to", "", "the failover `REGION` (default: the healthy one that holds the most of its logs)")
	cmd.Flags().BoolVar(&op.Stopped, "stopped", false, "confirm that all unreachable voters are stopped")
	cmd.Flags().BoolVar(&op.Force, "force", false, "fail over even if the region is reachable; it does not fail back automatically")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "from", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "to", &f.connectionFlags, regionNames)
	return cmd
}

// nextRegion returns the first healthy region in the failover order of from.
func nextRegion(st *api.Status, from geo.Region) (geo.Region, error) {
	var regions []api.Region
	var names []geo.Region
	for _, r := range st.Regions {
		if r.Configured {
			regions, names = append(regions, r), append(names, r.Name)
		}
	}
	at := slices.IndexFunc(regions, func(r api.Region) bool { return r.Name == from })
	if at < 0 {
		return "", &usageError{api.NoRegion(from, names)}
	}
	order := regions[at].FailoverOrder
	if len(order) == 0 { // a witness has responded, and does not know which regions hold which logs
		order = states.Placement{}.FailoverOrder(from, names)
	}
	for _, candidate := range order {
		healthy := slices.ContainsFunc(regions, func(r api.Region) bool {
			return r.Name == candidate.Region && r.Standing.State == states.Up && r.State == api.RegionUp
		})
		if healthy {
			return candidate.Region, nil
		}
	}
	return "", errors.Join(errNothingDone, usagef("no other region is healthy; see geomq region ls"))
}

func newFailback(a *app) *cobra.Command {
	var f operationFlags
	var stopped bool
	cmd := &cobra.Command{
		Use:   "failback REGION",
		Short: "Fail back to a region now",
		Long: `failback moves the work of REGION back from its failover region, and reopens its
logs if they were drained. By default this happens automatically once the region
has been healthy for failover.home_after; this command does not wait for that.
It is refused until the region has recovered its logs, and replication has
caught up in both directions.

If half or more of the voters are unreachable, --stopped confirms that you have
verified that they are stopped.` + operationHelp,
		Example: `  geomq failback us-east --dry-run
  geomq failback us-east --yes`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.FailbackRequest{Region: geo.Region(args[0]), Stopped: stopped, Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().BoolVar(&stopped, "stopped", false, "confirm that all unreachable voters are stopped")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	return cmd
}
