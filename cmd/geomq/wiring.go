package main

import (
	"context"
	"log/slog"

	"geomq/configs"
	"geomq/internal/node"
	"geomq/internal/sys/membudget"
	"geomq/internal/tool/dev"
)

// serveNode is the serveFunc that runs a real node.
func serveNode(ctx context.Context, version string, cfg *configs.Config, reloads <-chan reloadResult, log *slog.Logger, ready func(nats, admin string)) error {
	membudget.LimitHeap(int64(cfg.Memory.Limit))
	return node.Run(ctx, cfg, node.Options{Version: version, Log: log}, func(ctx context.Context, n *node.Node) {
		for up := n.Ready(); ; {
			select {
			case <-up:
				up = nil
				ready(n.NATS(), n.Admin())
			case r := <-reloads:
				if r.automatic {
					n.Refresh(r.cfg, r.err)
				} else {
					n.Reload(r.cfg, r.err)
				}
			case <-ctx.Done():
				return
			}
		}
	})
}

// runDev runs a real deployment.
func runDev(ctx context.Context, r devRequest) error {
	return dev.Run(ctx, dev.Options{
		Regions: r.regions, Brokers: r.brokers, Queues: r.queues, Later: r.later, Confirm: r.confirm, Data: r.data, RandomPorts: r.randomPorts, Leafs: r.leafs, RocketMQ: r.rocketMQ,
		Out: r.out, Terminal: r.terminal, Log: r.log, Version: r.version,
	})
}
