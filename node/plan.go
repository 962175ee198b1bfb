package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/feature/controllog"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/status"
	"geomq/internal/service/logs"
)

// plan creates the node's workers: first for the control logs, then for the configured logs and their stored former
// queues, and last for the stored logs without an origin.
func (n *Node) plan(held []broker.Held) []*worker {
	workers := []*worker{}
	now := n.config()
	for _, region := range now.Sites() {
		workers = append(workers, n.newWorker(geo.ControlLog(region), controllog.Settings(now, region)))
	}
	for _, log := range n.logs.All() {
		if !slices.Contains(log.Regions, n.cfg.Region) {
			continue
		}
		for _, id := range n.queuesOf(&log, held) {
			workers = append(workers, n.newWorker(id, log))
		}
	}
	for _, h := range held {
		if n.formerOrigins.Includes(h.ID) {
			log, _ := n.logs.Named(h.ID.Log)
			workers = append(workers, n.newWorker(h.ID, log))
		}
	}
	return workers
}

// queuesOf returns the log's locally known CommitLogs, with each origin's closed queues first. Others are learned from
// the control logs.
func (n *Node) queuesOf(log *configs.Log, held []broker.Held) (all []geo.CommitLog) {
	for _, origin := range log.Origins() {
		now := n.queues.SpreadOf(*log, origin).CommitLogs(log.Name, origin)
		for _, h := range held {
			if h.ID.Log == log.Name && h.ID.Origin == origin && !slices.Contains(now, h.ID) {
				all = append(all, h.ID)
			}
		}
		g, _ := n.queues.Known(log.Name, origin)
		for _, queue := range g.Former {
			if id := (geo.CommitLog{Log: log.Name, Queue: queue, Origin: origin}); !slices.Contains(now, id) && !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
		all = append(all, now...)
	}
	return all
}

func (n *Node) newWorker(id geo.CommitLog, log configs.Log) *worker {
	w := n.workerWithoutLink(id, log)
	switch {
	case id.Origin != n.cfg.Region:
		w.Link = n.newLink(w)
	case n.master != nil:
		w.Link = n.newSlaveLink(w)
	}
	return w
}

// workerWithoutLink creates a worker that has no replication link.
func (n *Node) workerWithoutLink(id geo.CommitLog, config configs.Log) *worker {
	log := n.newLog(id, config)
	queue := n.queues.Queue(log)
	w := &worker{node: n, Log: log, queue: queue, origin: n.recovery.Origin(log, queue), copy: n.replicas.Copy(log), lagLimiter: replication.NewLagLimiter(log, queue)}
	w.statusLog = &status.Log{Log: log, Queue: queue, Copy: w.copy, Tuner: w.copy.Tuner(), Worker: w}
	return w
}

// newLog creates the handle of a log. In a cluster, the node starts as a non-leader.
func (n *Node) newLog(id geo.CommitLog, log configs.Log) *logs.Log {
	l := &logs.Log{ID: id, Config: log, Region: n.cfg.Region, Store: n.shared.Store, Logger: n.log.With("log", id.Stream()), Events: n.events, Gate: n.gate.Log(), DataDir: n.shared.DataDir, Querier: n.dialer}
	if _, is := id.Log.CutOrder(); is {
		l.Gate = n.gate.OrderLog()
	}
	l.Config.Regions = nil
	l.Reconfigure(log)
	if n.shared.Role.SharesStreams() {
		l.Pinned = log.Mode != configs.ModeSync
	} else {
		l.Leads.Store(true)
	}
	return l
}

// workerOf returns the worker of an active or retired log.
func (n *Node) workerOf(log *logs.Log) *worker {
	if w := n.workers.of(log.ID); w != nil {
		return w
	}
	return n.retiredWorkers.of(n, log.ID)
}

// syncWorkers drops, reconfigures and starts workers. It is idempotent.
func (n *Node) syncWorkers(ctx context.Context) error {
	now := n.config()
	for _, region := range now.Sites() {
		if id := geo.ControlLog(region); n.workers.of(id) == nil {
			n.workers.add(n.newWorker(id, controllog.Settings(now, region)))
		}
	}
	configured, unwanted := n.reconfigureWorkers(now)
	for _, id := range unwanted {
		n.dropWorker(id)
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

// reconfigureWorkers passes their logs' current settings to the workers. It returns those settings, and the logs that the
// region no longer holds.
func (n *Node) reconfigureWorkers(now *configs.Config) (configured []configs.Log, unwanted []geo.CommitLog) {
	n.configuring.Lock()
	defer n.configuring.Unlock()
	configured = n.logs.All()
	for _, w := range n.workers.all() {
		at := slices.IndexFunc(configured, func(l configs.Log) bool { return l.Name == w.ID.Log })
		switch {
		case w.ID.Control() && slices.Contains(now.Sites(), w.ID.Origin):
			w.Reconfigure(controllog.Settings(now, w.ID.Origin))
		case w.ID.Control():
			unwanted = append(unwanted, w.ID)
		case at < 0: // a bucket that has just been deleted or moved
		case slices.Contains(configured[at].Regions, n.cfg.Region):
			w.Reconfigure(configured[at])
		default:
			unwanted = append(unwanted, w.ID)
		}
	}
	return configured, unwanted
}

// addWorkers starts those of a log's CommitLogs that have no worker yet, if the region holds the log.
func (n *Node) addWorkers(name geo.LogName, ids []geo.CommitLog) {
	n.configuring.Lock() // otherwise a new worker could miss a change of the log's settings
	defer n.configuring.Unlock()
	log, named := n.logs.Named(name)
	if !named || !slices.Contains(log.Regions, n.cfg.Region) {
		return
	}
	for _, id := range ids {
		if n.workers.of(id) == nil {
			w := n.newWorker(id, log)
			w.origin.AddedAtRuntime.Store(true)
			n.workers.add(w)
		}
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
	if why := n.shared.Role.Full(1); why != "" {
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
		if err := n.shared.Broker.Block(log.Topics); err != nil { // its stream may exist and need recovery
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
