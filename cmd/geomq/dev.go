package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/dev"
)

// devRequest holds the options of `geomq dev`. Empty fields take the defaults of package internal/tool/dev.
type devRequest struct {
	data        string
	regions     []geo.Region
	brokers     int
	queues      int
	confirm     int
	later       time.Duration
	randomPorts bool
	leafs       bool
	rocketMQ    bool
	out         io.Writer
	terminal    bool
	log         *slog.Logger
	version     string
}

func newDev(a *app) *cobra.Command {
	var regions, ports, scene string
	var verbose, asJSON bool
	r := devRequest{}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run three regions in this process, for development",
		Long: `dev runs a three-region deployment in one process on loopback, with real nodes:
brokers, gossip, a log ORDERS for orders.>, and all replication links.

Data is kept in a directory and survives restarts; delete the directory to start
over. Once all nodes are ready, their addresses are written to dev.json there,
which other commands use to find the deployment.

If a default port is in use, the next free one is taken. Press Ctrl-C to stop.

--scene region-loss demonstrates a region failure. It runs regions as processes
with applications connected to gateways, kills one with SIGKILL, and shows the
failover and the failback. It takes about two minutes and cleans up afterwards.
The exit code is 1 if a step took too long or a message was lost.`,
		Example: `  geomq dev
  geomq dev --regions tokyo,paris --ports random --data /tmp/two-regions
  geomq dev --brokers 3
  geomq dev --queues 4 --data /tmp/four-queues
  geomq dev --later 1d
  geomq dev --confirm 1
  geomq dev --rocketmq
  geomq dev --scene region-loss --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if r.regions, err = parseRegions(regions); err != nil {
				return err
			}
			if r.randomPorts, err = parsePorts(ports); err != nil {
				return err
			}
			if r.brokers < 1 || r.brokers == 2 || r.brokers > 5 {
				return usagef("--brokers %d: a region of geomq dev has one broker, or 3 to 5, because a cluster needs at least 3 for a quorum", r.brokers)
			}
			if r.queues < 1 || r.queues > geo.MaxQueues {
				return usagef("--queues %d: a log has 1 to %d queues", r.queues, geo.MaxQueues)
			}
			if err := r.checkConfirm(scene); err != nil {
				return err
			}
			if verbose {
				r.log = slog.New(slog.NewTextHandler(a.err, &slog.HandlerOptions{Level: slog.LevelDebug}))
			}
			ctx, stop := a.cancelOnHangup(cmd.Context())
			defer stop()
			switch {
			case scene == regionLoss:
				return a.playScene(ctx, r, asJSON)
			case scene != "":
				return usagef("--scene %q is unknown; the only scene is %s", scene, regionLoss)
			case asJSON:
				return usagef("--json requires --scene; the addresses of a deployment are in dev.json")
			}
			return a.runDevelopment(ctx, r)
		},
	}
	cmd.Flags().StringVar(&r.data, "data", "", "`DIR` for all data (default: geomq/dev in the user's cache)")
	cmd.Flags().StringVar(&regions, "regions", "", "comma-separated region `NAMES` (default: us-east,eu-west,ap-south)")
	cmd.Flags().IntVar(&r.brokers, "brokers", 1, "`N` brokers in each region: 1, or 3 to 5")
	cmd.Flags().IntVar(&r.queues, "queues", 1, "`N` queues of the log; the key is the subject's third token")
	cmd.Flags().Func("later", "enable delayed messages with a maximum delay of `TIME`, such as 1d", func(text string) error {
		limit, err := configs.ParseDuration(text)
		r.later = time.Duration(limit)
		return err
	})
	cmd.Flags().IntVar(&r.confirm, "confirm", 0, "acknowledge a message only after `N` other regions have stored it (RPO 0)")
	cmd.Flags().StringVar(&ports, "ports", "default", "`PORTS` to listen on: default or random")
	cmd.Flags().BoolVar(&r.leafs, "leafs", false, "accept leaf node connections, on ports starting at 7422")
	cmd.Flags().BoolVar(&r.rocketMQ, "rocketmq", false, "accept RocketMQ clients, on ports starting at 9876, and add a log RMQ for rmq.>")
	cmd.Flags().StringVar(&scene, "scene", "", "run the demonstration `SCENE` and exit: "+regionLoss)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result of the scene as one JSON object")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "write the nodes' logs to stderr")
	ignoreCase(cmd, "ports", "scene")
	return cmd
}

// checkConfirm validates the flag --confirm.
func (r *devRequest) checkConfirm(scene string) error {
	others := cmp.Or(len(r.regions), len(dev.DefaultRegions())) - 1
	switch {
	case r.confirm < 0 || r.confirm > others:
		return usagef("--confirm %d: the number of other regions that can confirm a message is at most %d here; choose from 0 to that, or name more --regions", r.confirm, others)
	case r.confirm > 0 && scene != "":
		return usagef("--confirm does not apply to --scene, which has its own configuration")
	}
	return nil
}

func (a *app) runDevelopment(ctx context.Context, r devRequest) error {
	r.out = a.out
	r.terminal = a.out.Terminal
	r.version = a.version
	if r.log != nil && a.err.Terminal {
		r.terminal = false // log lines would garble output that is redrawn in place
	}
	return a.runDev(ctx, r)
}

// parseRegions parses a comma-separated list. It returns nil for the default regions.
func parseRegions(list string) ([]geo.Region, error) {
	if list == "" {
		return nil, nil
	}
	var regions []geo.Region
	for name := range strings.SplitSeq(list, ",") {
		region, err := geo.ParseRegion(strings.TrimSpace(name))
		if err != nil {
			return nil, usagef("--regions: %w", err)
		}
		if slices.Contains(regions, region) {
			return nil, usagef("--regions names %s twice", region)
		}
		regions = append(regions, region)
	}
	return regions, nil
}

func parsePorts(word string) (random bool, err error) {
	switch word {
	case "default":
		return false, nil
	case "random":
		return true, nil
	}
	return false, usagef("--ports %q is neither default nor random", word)
}
