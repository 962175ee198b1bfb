package node

import (
	"slices"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/controllog"
	"geomq/internal/logs"
	"geomq/internal/replication"
	"geomq/internal/status"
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
	l := &logs.Log{ID: id, Config: log, Region: n.cfg.Region, Store: n.store, Logger: n.log.With("log", id.Stream()), Events: n.events, Gate: n.gate.Log(), DataDir: n.dataDir, Querier: n.dialer}
	l.Config.Regions = nil
	l.Reconfigure(log)
	l.Leads.Store(!n.cfg.Broker.Clustered())
	l.Pinned = n.cfg.Broker.Clustered() && log.Mode != configs.ModeSync
	return l
}

// workerOf returns the worker of an active or retired log.
func (n *Node) workerOf(log *logs.Log) *worker {
	if w := n.workers.of(log.ID); w != nil {
		return w
	}
	return n.retiredWorkers.of(n, log.ID)
}
