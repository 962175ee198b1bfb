package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"geomq/broker"
	"geomq/broker/cluster"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/apiserver"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// planner creates, reconfigures and drops workers, so that they match the running configuration.
type planner struct {
	shared     *service.Shared
	metadata   *metadata
	components *components
	workers    *workerSet
	latency    apiserver.PublishLatency

	starting    sync.Mutex // serialises startLog; locked before configuring
	configuring sync.Mutex // serialises the creation and reconfiguration of workers

	retiredMu sync.Mutex // guards retired
	retired   map[geo.CommitLog]*worker
}

// plan creates the node's workers: first for the control logs, then for the configured logs and their stored former
// queues, and last for the stored logs without an origin.
func (p *planner) plan(held []cluster.Held) []*worker {
	workers := []*worker{}
	now := p.shared.Settings.Current()
	for _, region := range now.Sites() {
		workers = append(workers, p.newWorker(geo.ControlLog(region), controllog.Settings(now, region)))
	}
	for _, log := range p.shared.Configured.All() {
		if !slices.Contains(log.Regions, p.shared.Config.Region) {
			continue
		}
		for _, id := range p.queuesOf(&log, held) {
			workers = append(workers, p.newWorker(id, log))
		}
	}
	for _, h := range held {
		if p.metadata.formerOrigins.Includes(h.ID) {
			log, _ := p.shared.Configured.Named(h.ID.Log)
			workers = append(workers, p.newWorker(h.ID, log))
		}
	}
	return workers
}

// queuesOf returns the log's locally known CommitLogs, with each origin's closed queues first. Others are learned from
// the control logs.
func (p *planner) queuesOf(log *configs.Log, held []cluster.Held) (all []geo.CommitLog) {
	for _, origin := range log.Origins() {
		now := p.components.queues.SpreadOf(*log, origin).CommitLogs(log.Name, origin)
		for _, h := range held {
			if h.ID.Log == log.Name && h.ID.Origin == origin && !slices.Contains(now, h.ID) {
				all = append(all, h.ID)
			}
		}
		g, _ := p.components.queues.Known(log.Name, origin)
		for _, queue := range g.Former {
			if id := (geo.CommitLog{Log: log.Name, Queue: queue, Origin: origin}); !slices.Contains(now, id) && !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
		all = append(all, now...)
	}
	return all
}

func (p *planner) newWorker(id geo.CommitLog, log configs.Log) *worker {
	w := p.workerWithoutLink(id, log)
	switch {
	case id.Origin != p.shared.Config.Region:
		w.Link = p.components.links.newLink(w.Log)
	case p.components.master != nil:
		w.Link = p.components.links.newSlaveLink(w.Log)
	}
	return w
}

// workerWithoutLink creates a worker that has no replication link.
func (p *planner) workerWithoutLink(id geo.CommitLog, config configs.Log) *worker {
	log := p.newLog(id, config)
	queue := p.components.queues.Queue(log)
	w := &worker{
		Log: log, shared: p.shared, components: p.components, queue: queue,
		origin: p.components.recovery.Origin(log, queue), copy: p.components.replicas.Copy(log),
		lagLimiter: replication.NewLagLimiter(log, queue, p.shared.ControlLog),
	}
	w.statusLog = &status.Log{Log: log, Queue: queue, Copy: w.copy, Tuner: w.copy.Tuner(), Worker: w}
	return w
}

// newLog creates the handle of a log. In a cluster, the node starts as a non-leader.
func (p *planner) newLog(id geo.CommitLog, log configs.Log) *logs.Log {
	l := &logs.Log{
		ID: id, Config: log, Region: p.shared.Config.Region, Store: p.shared.Store, Logger: p.shared.Log.With("log", id.Stream()),
		Events: p.shared.Events, Gate: p.shared.Gate.Log(), DataDir: p.shared.DataDir, Querier: p.shared.Network,
	}
	if _, is := id.Log.CutOrder(); is {
		l.Gate = p.shared.Gate.OrderLog()
	}
	l.Config.Regions = nil
	l.Reconfigure(log)
	if p.shared.Role.SharesStreams() {
		l.Pinned = log.Mode != configs.ModeSync
	} else {
		l.Leads.Store(true)
	}
	return l
}

// workerOf returns the worker of an active or retired log.
func (p *planner) workerOf(log *logs.Log) *worker {
	if w := p.workers.of(log.ID); w != nil {
		return w
	}
	return p.retiredWorker(log.ID)
}

// retiredWorker returns an idle worker for operations on a retired log. It is not in the workerSet.
func (p *planner) retiredWorker(id geo.CommitLog) *worker {
	p.retiredMu.Lock()
	defer p.retiredMu.Unlock()
	if p.retired == nil {
		p.retired = map[geo.CommitLog]*worker{}
	}
	if p.retired[id] == nil {
		p.retired[id] = p.workerWithoutLink(id, configs.Log{Name: id.Log})
		p.retired[id].Update(func(s *logs.State) { s.Open, s.Fenced = true, "it is retired" })
	}
	return p.retired[id]
}

// BeginDeletion implements logadmin.Node and migrate.Node.
func (p *planner) BeginDeletion(ctx context.Context, log *logs.Log) (end func(), err error) {
	return p.workerOf(log).origin.BeginDeletion(ctx)
}

// syncWorkers drops, reconfigures and starts workers. It is idempotent.
func (p *planner) syncWorkers(ctx context.Context) error {
	now := p.shared.Settings.Current()
	for _, region := range now.Sites() {
		if id := geo.ControlLog(region); p.workers.of(id) == nil {
			p.workers.add(p.newWorker(id, controllog.Settings(now, region)))
		}
	}
	configured, unwanted := p.reconfigureWorkers(now)
	for _, id := range unwanted {
		p.dropWorker(id)
	}
	p.components.retired.Wake()

	var errs []error
	for _, log := range configured {
		if log.Home != "" {
			continue // package kv starts the logs of buckets
		}
		err := p.prepareLog(ctx, log)
		if err == nil {
			err = p.startLog(log)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// reconfigureWorkers passes their logs' current settings to the workers. It returns those settings, and the logs that the
// region no longer holds.
func (p *planner) reconfigureWorkers(now *configs.Config) (configured []configs.Log, unwanted []geo.CommitLog) {
	p.configuring.Lock()
	defer p.configuring.Unlock()
	configured = p.shared.Configured.All()
	for _, w := range p.workers.all() {
		at := slices.IndexFunc(configured, func(l configs.Log) bool { return l.Name == w.ID.Log })
		switch {
		case w.ID.Control() && slices.Contains(now.Sites(), w.ID.Origin):
			w.Reconfigure(controllog.Settings(now, w.ID.Origin))
		case w.ID.Control():
			unwanted = append(unwanted, w.ID)
		case at < 0: // a bucket that has just been deleted or moved
		case slices.Contains(configured[at].Regions, p.shared.Config.Region):
			w.Reconfigure(configured[at])
		default:
			unwanted = append(unwanted, w.ID)
		}
	}
	return configured, unwanted
}

// addWorkers starts those of a log's CommitLogs that have no worker yet, if the region holds the log.
func (p *planner) addWorkers(name geo.LogName, ids []geo.CommitLog) {
	p.configuring.Lock() // otherwise a new worker could miss a change of the log's settings
	defer p.configuring.Unlock()
	log, named := p.shared.Configured.Named(name)
	if !named || !slices.Contains(log.Regions, p.shared.Config.Region) {
		return
	}
	for _, id := range ids {
		if p.workers.of(id) == nil {
			w := p.newWorker(id, log)
			w.origin.AddedAtRuntime.Store(true)
			p.workers.add(w)
		}
	}
}

// dropWorker stops the worker of a log, and releases the state that components keep for it.
func (p *planner) dropWorker(id geo.CommitLog) {
	p.workers.drop(id)
	p.components.groups.ForgetLog(id)
	p.latency.Forget(id)
	if p.components.master != nil {
		p.components.master.ForgetLog(id)
	}
}

// prepareLog checks the capacity for a log that the region is about to write, and decides its queue layout.
func (p *planner) prepareLog(ctx context.Context, log configs.Log) error {
	if !slices.Contains(log.Regions, p.shared.Config.Region) || p.writes(log.Name) {
		return nil
	}
	if why := p.shared.Role.Full(max(log.Queues, 1)); why != "" {
		return fmt.Errorf("cannot start log %s: %s", log.Name, why)
	}
	if _, err := p.components.queues.Start(ctx); err != nil {
		return fmt.Errorf("load the queue layout of log %s: %w", log.Name, err)
	}
	return nil
}

// writes reports whether one of the region's own queues of a log has a worker.
func (p *planner) writes(log geo.LogName) bool {
	return slices.ContainsFunc(p.workers.all(), func(w *worker) bool { return w.ID.Log == log && w.IsOwn() })
}

// startLog starts the missing workers of a log, if the region holds it.
func (p *planner) startLog(log configs.Log) error {
	if !slices.Contains(log.Regions, p.shared.Config.Region) {
		return nil
	}
	p.starting.Lock() // otherwise a second caller could block the topics after the log has opened
	defer p.starting.Unlock()
	if !p.writes(log.Name) {
		if err := p.shared.Broker.Block(log.Topics); err != nil { // its stream may exist and need recovery
			return fmt.Errorf("block publishes to log %s until it is open: %w", log.Name, err)
		}
	}
	for _, origin := range log.Origins() {
		generation, known := p.components.queues.Known(log.Name, origin)
		if !known {
			generation = logs.Generation{Log: log.Name, Spread: log.Spread()}
		}
		p.components.queues.StartGeneration(origin, generation)
	}
	return nil
}

// changeLog applies a log's current limits to the region's own queues. Replicas take their limits from their origins.
func (p *planner) changeLog(ctx context.Context, log geo.LogName) error {
	for _, w := range p.workers.all() {
		if w.ID.Log != log || !w.IsOwn() {
			continue
		}
		_, err := p.shared.Broker.Lookup(ctx, w.ID)
		if errors.Is(err, broker.ErrNoLog) {
			continue // it will be created with the new limits
		}
		if err == nil {
			err = w.updateStream(ctx, w.originConfig())
		}
		if err != nil {
			return fmt.Errorf("change the limits of %s: %w", w.ID, err)
		}
	}
	return nil
}
