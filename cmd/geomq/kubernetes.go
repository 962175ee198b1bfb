package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/tool/rollout"
)

const (
	// preStopTimeout bounds the drain before a pod stops. The chart adds a minute to the pod's grace period for it.
	preStopTimeout = 45 * time.Second
	// rolloutFailbackTimeout bounds the wait for a restarted region, whose failback may be manual.
	rolloutFailbackTimeout = 2 * time.Minute
)

// newKubernetes returns the commands that the Helm chart runs in an image without a shell.
func newKubernetes(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "kubernetes",
		Short:   "Run the hooks of the Helm chart",
		Long:    "These commands are for the Helm chart's pods, and may change with the chart.",
		Example: "  geomq kubernetes hold us-east eu-west",
		Hidden:  true,
	}
	asGroup(cmd)
	hold := &cobra.Command{
		Use:     "hold [REGION...]",
		Short:   "Keep an upgrade from restarting the pods of regions",
		Long:    "hold sets a partition on the StatefulSet of each region whose pods are ready.",
		Example: cmd.Example,
		Args:    cobra.ArbitraryArgs,
		Hidden:  true,
		RunE:    func(cmd *cobra.Command, regions []string) error { return holdRegions(cmd.Context(), regions) },
	}
	restart := &cobra.Command{
		Use:     "restart [REGION...]",
		Short:   "Update the pods of held regions, one region at a time",
		Long:    "restart removes each partition, and waits for the pods and the failback.",
		Example: "  geomq kubernetes restart us-east eu-west",
		Args:    cobra.ArbitraryArgs,
		Hidden:  true,
		RunE:    func(cmd *cobra.Command, regions []string) error { return a.restartRegions(cmd.Context(), regions) },
	}
	cmd.AddCommand(hold, a.withNodeLogin(restart), a.withNodeLogin(newPreStopDrain(a)))
	return cmd
}

// newPreStopDrain returns geomq region drain with a timeout, which leaves the node time for a graceful shutdown.
func newPreStopDrain(a *app) *cobra.Command {
	cmd := newDrain(a)
	cmd.Hidden = true
	cmd.Example = "  geomq kubernetes drain us-east --yes"
	drain := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cancel := context.WithTimeout(cmd.Context(), preStopTimeout)
		defer cancel()
		cmd.SetContext(ctx)
		return drain(cmd, args)
	}
	return cmd
}

func holdRegions(ctx context.Context, regions []string) error {
	if len(regions) == 0 { // the chart checks that the image has this command
		return nil
	}
	cluster, err := rollout.InCluster()
	if err != nil {
		return err
	}
	for _, region := range regions {
		if err := cluster.Hold(ctx, region); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) restartRegions(ctx context.Context, regions []string) error {
	cluster, err := rollout.InCluster()
	if err != nil {
		return err
	}
	for _, region := range regions {
		a.notice("updating %s", region)
		restarted, err := cluster.Release(ctx, region)
		if err != nil {
			return err
		}
		if restarted {
			a.awaitFailback(ctx, geo.Region(region))
		}
	}
	return nil
}

// awaitFailback blocks until a region is up, because its pods are also ready while it has failed over.
func (a *app) awaitFailback(ctx context.Context, region geo.Region) {
	ctx, cancel := context.WithTimeout(ctx, rolloutFailbackTimeout)
	defer cancel()
	for !a.isUp(ctx, region) {
		select {
		case <-ctx.Done():
			a.notice("%s is not known to have failed back; continuing", region)
			return
		case <-time.After(a.tick):
		}
	}
}

// isUp reports whether a node responds and lists the region as up, or as a witness.
func (a *app) isUp(ctx context.Context, region geo.Region) bool {
	d, err := a.find(ctx, connectionFlags{})
	if err != nil {
		return false
	}
	defer d.node.Close()
	st, err := d.node.Status(ctx, api.ScopeLocal)
	if err != nil {
		return false
	}
	witness := slices.ContainsFunc(st.Witnesses, func(w api.Witness) bool { return w.Name == region })
	return witness || slices.ContainsFunc(st.Regions, func(r api.Region) bool { return r.Name == region && r.Standing.State == states.Up })
}
