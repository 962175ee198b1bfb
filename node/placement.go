package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/controllog"
	"geomq/internal/logs"
)

// This file keeps the set of workers in line with the running configuration, as regions and logs are added and removed.

// syncWorkers drops, reconfigures and starts workers. It is idempotent.
func (n *Node) syncWorkers(ctx context.Context) error {
	now := n.config()
	for _, region := range now.Sites() {
		if id := geo.ControlLog(region); n.workers.of(id) == nil {
			n.workers.add(n.newWorker(id, controllog.Settings(now, region)))
		}
	}
	configured := n.logs.All()
	for _, w := range n.workers.all() {
		n.syncWorker(w, now, configured)
	}
	n.retired.Wake()

	var errs []error
	for _, log := range configured {
		if log.Home != "" {
			continue // package kv starts the logs of buckets
		}
		err := n.prepareLog(ctx, log)
		if err == nil {
			err = n.startLog(log)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// syncWorker passes its log's current settings to a worker, or drops it if the region no longer holds the log.
func (n *Node) syncWorker(w *worker, now *configs.Config, configured []configs.Log) {
	if w.ID.Control() {
		if slices.Contains(now.Sites(), w.ID.Origin) {
			w.Reconfigure(controllog.Settings(now, w.ID.Origin))
		} else {
			n.dropWorker(w.ID)
		}
		return
	}
	at := slices.IndexFunc(configured, func(l configs.Log) bool { return l.Name == w.ID.Log })
	switch {
	case at < 0: // a bucket or a dead-letter log that has just been added or deleted
	case slices.Contains(configured[at].Regions, n.cfg.Region):
		w.Reconfigure(configured[at])
	default:
		n.dropWorker(w.ID)
	}
}

// dropWorker stops the worker of a log, and releases the state that components keep for it.
func (n *Node) dropWorker(id geo.CommitLog) {
	n.workers.drop(id)
	n.groups.ForgetLog(id)
	n.latency.Forget(id)
	if n.master != nil {
		n.master.ForgetLog(id)
	}
}

// prepareLog checks the capacity for a log that the region is about to write, and decides its queue layout.
func (n *Node) prepareLog(ctx context.Context, log configs.Log) error {
	if !slices.Contains(log.Regions, n.cfg.Region) || n.writes(log.Name) {
		return nil
	}
	if why := n.role.Full(1); why != "" {
		return fmt.Errorf("cannot start log %s: %s", log.Name, why)
	}
	if _, err := n.queues.Start(ctx); err != nil {
		return fmt.Errorf("load the queue layout of log %s: %w", log.Name, err)
	}
	return nil
}

// writes reports whether one of the region's own queues of a log has a worker.
func (n *Node) writes(log geo.LogName) bool {
	return slices.ContainsFunc(n.workers.all(), func(w *worker) bool { return w.ID.Log == log && w.IsOwn() })
}

// startLog starts the missing workers of a log, if the region holds it.
func (n *Node) startLog(log configs.Log) error {
	if !slices.Contains(log.Regions, n.cfg.Region) {
		return nil
	}
	n.starting.Lock() // otherwise a second caller could block the topics after the log has opened
	defer n.starting.Unlock()
	if !n.writes(log.Name) {
		if err := n.broker.Block(log.Topics); err != nil { // its stream may exist and need recovery
			return fmt.Errorf("block publishes to log %s until it is open: %w", log.Name, err)
		}
	}
	for _, origin := range log.Origins() {
		generation, known := n.queues.Known(log.Name, origin)
		if !known {
			generation = logs.Generation{Log: log.Name, Spread: log.Spread()}
		}
		n.queues.StartGeneration(origin, generation)
	}
	return nil
}
