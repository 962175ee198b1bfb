package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newAdd(a *app) *cobra.Command {
	var f operationFlags
	var excluded []string
	cmd := &cobra.Command{
		Use:   "add REGION",
		Short: "Add a region to the running deployment",
		Long: `add adds REGION to the deployment. It receives a full replica of every log that
all regions hold, its own logs are replicated to the others, and it becomes a
voter.

Start its nodes first, with a configuration that lists all regions including
itself, and the gossip address of any other node. The nodes of the other regions
keep running, and their clients stay connected.

The new membership overrides "regions" in the configuration files, even after a
restart, so you can update the files later.` + operationHelp,
		Example: `  geomq region add tokyo --dry-run
  geomq region add tokyo --spare AUDIT --yes
  geomq link ls   # shows the progress`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.AddRegionRequest{Region: geo.Region(args[0]), Reason: f.reason}
			for _, log := range excluded {
				op.Spared = append(op.Spared, geo.LogName(log))
			}
			return a.changeMembership(cmd.Context(), &f, func(*api.Status) api.Operation { return op })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringSliceVar(&excluded, "spare", nil, "do not replicate `LOG` to the region; may be repeated")
	a.completeFirst(cmd, &f.connectionFlags, unconfiguredRegionNames)
	return cmd
}

// unconfiguredRegionNames lists the regions that gossip has discovered but that are not members of the deployment.
func unconfiguredRegionNames(st *api.Status) (names []string) {
	for _, r := range st.Regions {
		if !r.Configured && !slices.ContainsFunc(st.Witnesses, func(w api.Witness) bool { return w.Name == r.Name }) {
			names = append(names, string(r.Name))
		}
	}
	return names
}

func newRemove(a *app) *cobra.Command {
	var f operationFlags
	var without []string
	var op api.RemoveRegionRequest
	cmd := &cobra.Command{
		Use:   "remove REGION",
		Short: "Permanently remove a region from the deployment",
		Long: `remove drains REGION as "geomq region drain" does, waits until consumer groups
have finished its logs, and removes it from the deployment and from the voters.
Stop its nodes afterwards. Its messages stay readable in the other regions until
retention removes them.

It is refused while REGION has delayed messages that are not due within 30 s,
open transactions, dead letters, buckets or clients' streams, unless
--accept-loss names them.

A region that is down can be removed once it has been failed over. Data that
exists only on its disks is then lost, which you confirm with --lost. Removal is
refused if too few voters would remain for a majority.

The new membership overrides "regions" in the configuration files, even after a
restart. "geomq region add" adds REGION again.` + operationHelp,
		Example: `  geomq region remove tokyo --dry-run
  geomq region remove tokyo --reason "the contract ends" --yes
  geomq region remove tokyo --lost --accept-loss delayed-messages,dead-letters`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op.Region = geo.Region(args[0])
			op.Reason = f.reason
			op.AcceptLoss = f.acceptLoss()
			for _, r := range without {
				op.Without = append(op.Without, geo.Region(r))
			}
			return a.changeMembership(cmd.Context(), &f, func(st *api.Status) api.Operation {
				op.By = op.Region
				if !regionIsKnown(st, op.Region) {
					op.By = st.Region
				}
				return op
			})
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().BoolVar(&op.Lost, "lost", false, "confirm that the region's disks and unreplicated data are permanently lost")
	cmd.Flags().StringSliceVar(&without, "without", nil, "do not wait for `REGION` to catch up; may be repeated")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "without", &f.connectionFlags, regionNames)
	return cmd
}

// changeMembership executes an operation that adds or removes a region. If the connection is lost, the
// operation is sent again to finish it. build makes the operation from that node's status.
func (a *app) changeMembership(ctx context.Context, f *operationFlags, build func(*api.Status) api.Operation) error {
	try := func(f *operationFlags, again bool) (sent bool, err error) {
		d, err := a.find(ctx, f.connectionFlags)
		if err == nil && again {
			err = d.node.Ready(ctx)
		}
		if err != nil {
			return false, err
		}
		st, err := fetchStatus(ctx, d, api.ScopeLocal, requestTimeout)
		if err != nil {
			return false, err
		}
		op := build(&st)
		if _, err := op.In(); err != nil {
			return false, &usageError{err}
		}
		_, err = a.execute(ctx, d, f, op)
		return true, err
	}
	disconnected := func(err error) bool {
		return errors.Is(err, api.ErrNoAnswer) || errors.Is(err, api.ErrNotReady) || errors.Is(err, errNoDeployment)
	}
	sent, err := try(f, false)
	if !sent || !disconnected(err) || f.dryRun {
		return err
	}
	a.notice("a node has stopped responding; repeating the operation once it is back")
	again := *f
	pause := time.NewTicker(restartPollInterval)
	defer pause.Stop()
	for started := time.Now(); disconnected(err) && time.Since(started) < restartTimeout && ctx.Err() == nil; {
		<-pause.C
		again.yes = again.yes || again.confirmed // if the dry run failed, the user has not confirmed yet
		_, err = try(&again, true)
	}
	return err
}

// regionIsKnown reports whether gossip knows any node of the region.
func regionIsKnown(st *api.Status, region geo.Region) bool {
	return slices.ContainsFunc(st.Regions, func(r api.Region) bool { return r.Name == region && r.State != api.RegionUnknown })
}
