package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

const (
	// restartTimeout is how long a restarting node may take to respond.
	restartTimeout      = 2 * time.Minute
	restartPollInterval = 500 * time.Millisecond
)

func newRebuild(a *app) *cobra.Command {
	var f operationFlags
	var without []string
	var op api.RebuildRegionRequest
	cmd := &cobra.Command{
		Use:   "rebuild REGION",
		Short: "Rebuild a region's data from the other regions",
		Long: `rebuild restores a region whose disks are lost or suspect from the other
regions.

If the disks are lost, start the region's nodes with the same configuration and
empty data directories. They automatically fetch their data from the other
regions, at the same offsets. This command shows the progress and exits when
nothing is missing.

If the disks are suspect, use --set-aside; without it, a region that has data is
refused. The region is drained as by "geomq region drain", moves its data to a
sibling directory, and restarts empty. This needs twice the disk space. Clients'
own streams are not rebuilt, which you confirm with --accept-loss
client-streams.

geomq log republish --data recovers the messages that only the old disks have.` + operationHelp,
		Example: `  geomq region rebuild us-east
  geomq region rebuild us-east --set-aside --dry-run
  geomq region rebuild us-east --set-aside --reason "bit flips" --yes`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op.Region = geo.Region(args[0])
			op.Reason = f.reason
			op.AcceptLoss = f.acceptLoss()
			for _, r := range without {
				op.Without = append(op.Without, geo.Region(r))
			}
			return a.rebuild(cmd.Context(), &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().BoolVar(&op.SetAside, "set-aside", false, "move the existing data aside and start empty")
	cmd.Flags().StringSliceVar(&without, "without", nil, "do not wait for `REGION` to catch up first; may be repeated")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "without", &f.connectionFlags, regionNames)
	return cmd
}

// rebuild sets the region's data aside if requested, and waits until it has caught up. Waiting changes nothing, so it
// needs no confirmation.
func (a *app) rebuild(ctx context.Context, f *operationFlags, op api.RebuildRegionRequest) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	wait := api.RebuildRegionRequest{Region: op.Region}
	if !op.SetAside {
		yes := *f
		yes.yes = true
		_, err := a.execute(ctx, d, &yes, wait)
		return err
	}
	done, err := a.execute(ctx, d, f, op)
	if err != nil || f.dryRun || len(done) == 0 {
		return err
	}
	again, err := a.awaitRestart(ctx, d, wait)
	if len(again) > 0 {
		err = errors.Join(a.printOutcomes(f, again), err)
	}
	return err
}

// awaitRestart retries wait while the region's node restarts.
func (a *app) awaitRestart(ctx context.Context, d *deployment, wait api.Operation) (done []api.Outcome, err error) {
	pause := time.NewTicker(restartPollInterval)
	defer pause.Stop()
	for started := time.Now(); time.Since(started) < restartTimeout; {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return nil, interruptedError(wait)
		}
		if done, err = a.send(ctx, d, false, []api.Operation{wait}); err == nil || ctx.Err() != nil {
			return done, err
		}
	}
	return done, err
}
