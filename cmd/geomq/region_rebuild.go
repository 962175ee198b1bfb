package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
)

const (
	// anewPatience is how long a region that begins with nothing may take to answer.
	anewPatience = 2 * time.Minute
	anewPause    = 500 * time.Millisecond
)

func newRebuild(a *app) *cobra.Command {
	var f orderFlags
	var without []string
	var order admin.RebuildRegionOrder
	cmd := &cobra.Command{
		Use:   "rebuild REGION",
		Short: "Have a region without its disks get everything back from the others",
		Long: `rebuild is for a region that has lost its disks, or whose disks are not to be
trusted.

Lost: start its nodes with the same configuration and empty data folders. They
fetch what other regions have by themselves, at the same offsets; this command
shows how far they are, and ends when nothing is lacking.

Not trusted: a region whose disks are in use is refused. With --set-aside it
hands its work over as "geomq region drain" does, keeps what is on its disks in
a folder beside, and begins with nothing. That takes as much room again.
Clients' own streams are not rebuilt: that needs --accept-loss client-streams.

What only the old disks have is not lost: start the region on them once more,
and it goes to the ledger.` + orderHelp,
		Example: `  geomq region rebuild us-east
  geomq region rebuild us-east --set-aside --dry-run
  geomq region rebuild us-east --set-aside --reason "bit flips" --yes`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order.Region, order.Reason, order.AcceptLoss = geo.Region(args[0]), f.reason, f.acceptLoss()
			for _, r := range without {
				order.Without = append(order.Without, geo.Region(r))
			}
			return a.rebuild(cmd.Context(), &f, order)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().BoolVar(&order.SetAside, "set-aside", false, "begin with nothing although the disks are there")
	cmd.Flags().StringSliceVar(&without, "without", nil, "`REGION` that need not have all entries before; may be repeated")
	a.completeFirst(cmd, &f.where, regionNames)
	a.completeFlag(cmd, "without", &f.where, regionNames)
	return cmd
}

// rebuild has the region begin with nothing, if that is wanted, and waits until it has
// everything. Waiting changes nothing, so nobody is asked about it.
func (a *app) rebuild(ctx context.Context, f *orderFlags, order admin.RebuildRegionOrder) error {
	d, err := a.find(ctx, f.where)
	if err != nil {
		return err
	}
	in := func(order admin.RebuildRegionOrder) planned {
		return func(dry bool) admin.Order { order.DryRun = dry; return order }
	}
	wait := in(admin.RebuildRegionOrder{Region: order.Region})
	if !order.SetAside {
		yes := *f
		yes.yes = true
		_, err := a.carryOut(ctx, d, &yes, wait)
		return err
	}
	done, err := a.carryOut(ctx, d, f, in(order))
	if err != nil || f.dryRun || len(done) == 0 {
		return err
	}
	again, err := a.awaitAnew(ctx, d, wait)
	if len(again) > 0 {
		err = errors.Join(a.printOutcomes(f, again), err)
	}
	return err
}

// awaitAnew asks again while the region's node is between two lives.
func (a *app) awaitAnew(ctx context.Context, d *deployment, wait planned) (done []admin.Outcome, err error) {
	pause := time.NewTicker(anewPause)
	defer pause.Stop()
	for began := time.Now(); time.Since(began) < anewPatience; {
		select {
		case <-pause.C:
		case <-ctx.Done():
			return nil, brokenOff(wait(false))
		}
		if done, err = a.send(ctx, d, false, []planned{wait}); err == nil || ctx.Err() != nil {
			return done, err
		}
	}
	return done, err
}
