package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/rollout"
)

// preStopTimeout bounds the drain before a pod stops. The chart adds a minute to the pod's grace period for it.
const preStopTimeout = 45 * time.Second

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
	cmd.AddCommand(newHold(a), a.withNodeLogin(newRestart(a)), a.withNodeLogin(newPreStopDrain(a)))
	return cmd
}

func newHold(a *app) *cobra.Command {
	var generation string
	var refusals []string
	cmd := &cobra.Command{
		Use:     "hold [REGION...]",
		Short:   "Keep an upgrade from restarting the pods of regions",
		Long:    "hold sets the update strategy OnDelete on the StatefulSet of each region.",
		Example: "  geomq kubernetes hold us-east eu-west",
		Args:    cobra.ArbitraryArgs,
		Hidden:  true,
		RunE: func(cmd *cobra.Command, regions []string) error {
			reasons := map[string]string{}
			for _, refusal := range refusals {
				region, reason, _ := strings.Cut(refusal, "=")
				reasons[region] = reason
			}
			r, err := a.newRollout()
			if err != nil {
				return err
			}
			return r.Hold(cmd.Context(), regions, generation, reasons)
		},
	}
	cmd.Flags().StringVar(&generation, "generation", "", "the `NUMBER` of the new pods' generation")
	cmd.Flags().StringArrayVar(&refusals, "refuse", nil, "fail if the generation of a region changes, as `REGION=REASON`; may be repeated")
	return cmd
}

func newRestart(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "restart [REGION...]",
		Short:   "Update the pods of held regions, one region at a time",
		Long:    "restart replaces the outdated pods, and waits for their copies and the failback.",
		Example: "  geomq kubernetes restart us-east eu-west",
		Args:    cobra.ArbitraryArgs,
		Hidden:  true,
		RunE: func(cmd *cobra.Command, regions []string) error {
			r, err := a.newRollout()
			if err != nil {
				return err
			}
			return r.Restart(cmd.Context(), regions)
		},
	}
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

func (a *app) newRollout() (*rollout.Rollout, error) {
	cluster, err := rollout.InCluster()
	if err != nil {
		return nil, err
	}
	return &rollout.Rollout{Kubernetes: cluster, Nodes: rolloutNodes{a}, Notify: a.notice}, nil
}

// rolloutNodes implements rollout.Nodes. It looks for a node in each call, because the rollout stops them.
type rolloutNodes struct{ app *app }

func (n rolloutNodes) Status(ctx context.Context) (api.Status, error) {
	d, err := n.app.find(ctx, connectionFlags{})
	if err != nil {
		return api.Status{}, err
	}
	defer d.node.Close()
	return d.node.Status(ctx, api.ScopeAll)
}

func (n rolloutNodes) Ready(ctx context.Context, url string) error {
	d, err := n.app.find(ctx, connectionFlags{admin: url})
	if err != nil {
		return err
	}
	defer d.node.Close()
	return d.node.Ready(ctx)
}

func (n rolloutNodes) Drain(ctx context.Context, region geo.Region) error {
	d, err := n.app.find(ctx, connectionFlags{})
	if err != nil {
		return err
	}
	defer d.node.Close()
	_, err = n.app.execute(ctx, d, &operationFlags{yes: true}, api.DrainRegionRequest{Region: region, Reason: "its brokers are being upgraded"})
	return err
}
