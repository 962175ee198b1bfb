package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
)

func newAdd(a *app) *cobra.Command {
	var f orderFlags
	var spared []string
	cmd := &cobra.Command{
		Use:   "add REGION",
		Short: "Take a new region into the deployment, while the others go on",
		Long: `add takes REGION into the deployment: it gets a replica of every log that all
regions have, from the oldest entry on, the others get its own logs, and it
votes.

Start its nodes first, with a configuration that names all regions and itself,
and the gossip address of any other node. Then the nodes of the other regions
begin anew one after the other, each in its process and within a second or two.

What is decided so outweighs "regions" in configuration files, also after a
restart. Change the files when it suits you.` + orderHelp,
		Example: `  geomq region add tokyo --dry-run
  geomq region add tokyo --spare AUDIT --yes
  geomq link ls   # how far it is`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order := admin.AddRegionOrder{Region: geo.Region(args[0]), Reason: f.reason}
			for _, log := range spared {
				order.Spared = append(order.Spared, geo.LogName(log))
			}
			return a.change(cmd.Context(), &f, func(*admin.Status) (admin.Order, planned) {
				return order, func(dry bool) admin.Order { order.DryRun = dry; return order }
			})
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringSliceVar(&spared, "spare", nil, "`LOG` that the region does without; may be repeated")
	a.completeFirst(cmd, &f.where, strangerNames)
	return cmd
}

// strangerNames lists the regions that are heard of and no part of the deployment.
func strangerNames(st *admin.Status) (names []string) {
	for _, r := range st.Regions {
		if !r.Configured && !slices.ContainsFunc(st.Witnesses, func(w admin.Witness) bool { return w.Name == r.Name }) {
			names = append(names, string(r.Name))
		}
	}
	return names
}

func newRemove(a *app) *cobra.Command {
	var f orderFlags
	var without []string
	var order admin.RemoveRegionOrder
	cmd := &cobra.Command{
		Use:   "remove REGION",
		Short: "Take a region out of the deployment for good",
		Long: `remove has REGION hand its work over as "geomq region drain" does, waits until
consumer groups have finished its logs, and takes it out: the others forget it,
in their votes, too. Then stop its nodes. What the others have of its logs stays
on their disks.

It is refused while REGION has delayed messages that are not due within 30 s,
open transactions, dead letters, buckets or clients' streams, unless
--accept-loss names them.

A region that is lost is taken out by another one, once its work has been taken
over. What only its disks have is lost then: --lost says that they are gone for
good. It is refused where too few voters would be left to decide anything.

What is decided so outweighs "regions" in configuration files, also after a
restart. "geomq region add" takes REGION in again.` + orderHelp,
		Example: `  geomq region remove tokyo --dry-run
  geomq region remove tokyo --reason "the contract ends" --yes
  geomq region remove tokyo --lost --accept-loss delayed-messages,dead-letters`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order.Region, order.Reason, order.AcceptLoss = geo.Region(args[0]), f.reason, f.acceptLoss()
			for _, r := range without {
				order.Without = append(order.Without, geo.Region(r))
			}
			return a.change(cmd.Context(), &f, func(st *admin.Status) (admin.Order, planned) {
				order.By = order.Region
				if !answersThere(st, order.Region) {
					order.By = st.Region
				}
				return order, func(dry bool) admin.Order { order.DryRun = dry; return order }
			})
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().BoolVar(&order.Lost, "lost", false, "the region's disks are gone for good, with what only they had")
	cmd.Flags().StringSliceVar(&without, "without", nil, "`REGION` that need not have all its entries; may be repeated")
	a.completeFirst(cmd, &f.where, regionNames)
	a.completeFlag(cmd, "without", &f.where, regionNames)
	return cmd
}

// change carries out an order that has nodes begin anew, maybe the one that is asked: where
// that breaks off, the order is given again, which finishes it. order says what it is, by
// what that node knows.
func (a *app) change(ctx context.Context, f *orderFlags, order func(*admin.Status) (admin.Order, planned)) error {
	try := func(f *orderFlags, again bool) (sent bool, err error) {
		d, err := a.find(ctx, f.where)
		if err == nil && again {
			err = d.node.Ready(ctx)
		}
		if err != nil {
			return false, err
		}
		st, err := ask(ctx, d, admin.ScopeLocal, askTimeout)
		if err != nil {
			return false, err
		}
		which, plan := order(&st)
		if _, err := which.In(); err != nil {
			return false, &usageError{err}
		}
		_, err = a.carryOut(ctx, d, f, plan)
		return true, err
	}
	cut := func(err error) bool {
		return errors.Is(err, admin.ErrNoAnswer) || errors.Is(err, admin.ErrNotReady) || errors.Is(err, errNoDeployment)
	}
	sent, err := try(f, false)
	if !sent || !cut(err) || f.dryRun {
		return err
	}
	a.notice("the node that was asked begins anew; waiting for it")
	again := *f
	pause := time.NewTicker(anewPause)
	defer pause.Stop()
	for began := time.Now(); cut(err) && time.Since(began) < anewPatience && ctx.Err() == nil; {
		<-pause.C
		again.yes = again.yes || again.confirmed // if only the plan failed, nobody has agreed yet
		_, err = try(&again, true)
	}
	return err
}

// answersThere tells whether a node of the region is heard of.
func answersThere(st *admin.Status, region geo.Region) bool {
	return slices.ContainsFunc(st.Regions, func(r admin.Region) bool { return r.Name == region && r.State != admin.RegionUnknown })
}
