package node

import (
	"context"
	"slices"
	"time"

	"geomq/broker/log/logdef"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
)

// In a region of several nodes, opening a log or reloading a file only ever makes the log keep more. The log's leader applies
// the changes that delete data, once the nodes have compared their files (see settings.Agreement).

const (
	// agreementPollInterval is how often a leader checks whether it may apply a log's settings.
	agreementPollInterval = 500 * time.Millisecond
	// limitsInterval is how often it compares them with the log's, which another broker may have raised.
	limitsInterval = 10 * time.Second
	// slaveAgreementTimeout limits how long a slave waits for the other nodes' settings before it copies a log.
	slaveAgreementTimeout = 3 * time.Second
	// expiryDelay limits how long a node waits for them after its start, before the entries of its single copies expire.
	expiryDelay = time.Minute
)

const limitsTask = "apply the retention and topics of a log"

// maxAge implements broker.Config.MaxAge. A node that was down while the retention was raised starts with the old limit. If it applied
// that before it has learned and stored the new one, all replicas would follow as soon as its copy is the origin's.
func (n *Node) maxAge(id geo.CommitLog, stored time.Duration) time.Duration {
	agreed := n.shared.Configured.MayDelete(id.Log)
	log, known := n.shared.Configured.Named(id.Log)
	opened := n.opened.Load()
	isStarting := opened == nil || time.Since(*opened) < expiryDelay
	switch {
	case !known || id.Origin != n.cfg.Region:
		return stored
	case !agreed && isStarting:
		return 0
	}
	return geo.HigherLimit(stored, log.Retention.MaxAge)
}

// permitTrim implements broker.Config.PermitTrim.
func (c *components) permitTrim(id geo.CommitLog, due geo.Offset) geo.Offset {
	if !c.ready.Load() {
		return 0
	}
	return c.retention.Permit(id, due)
}

// watchRetention decides how far the log may be trimmed, until ctx is cancelled. A slave follows its master instead.
func (w *worker) watchRetention(ctx context.Context) {
	if w.ID.Compacted() || (w.IsOwn() && !w.IsOrigin()) {
		return
	}
	c := w.components
	c.retention.Watch(ctx, w.Log, c.groups, c.commits, c.replicas.NewReplicaNeeds())
}

// keep returns what protects the log from this node's file, or nil if no other file applies to it.
func (w *worker) keep(log *configs.Log) *logdef.Keep {
	if w.shared.Role.Alone() || w.ID.Control() || log.Home != "" {
		return nil
	}
	keep := &logdef.Keep{Taken: w.shared.Settings.Current().TopicsExcept(log.Name)}
	if log.Copies > 0 { // otherwise they follow broker.brokers, which package topology checks
		keep.Copies = w.shared.Config.Broker.Copies()
	}
	return keep
}

// followLimits applies the agreed settings to a log of this region that this node leads, until ctx is cancelled.
func (w *worker) followLimits(ctx context.Context) {
	if w.keep(w.Current()) == nil {
		return
	}
	task := w.Task(limitsTask)
	agreed := func() bool { return w.shared.Configured.MayDelete(w.ID.Log) }
	for {
		reconfigured := w.Reconfigured()
		if !sys.Poll(ctx, agreementPollInterval, agreed) {
			return
		}
		task.Report(ctx, w.applyLimits(ctx))
		select {
		case <-reconfigured:
		case <-time.After(sys.UntilTick(limitsInterval)):
		case <-ctx.Done():
			return
		}
	}
}

func (w *worker) applyLimits(ctx context.Context) error {
	applied, err := w.shared.Broker.HasLimits(ctx, w.originConfig())
	if err != nil || applied || !w.shared.Configured.MayDelete(w.ID.Log) { // the query may have taken long
		return err
	}
	cfg := w.originConfig()
	cfg.Keep = nil
	w.Logger.Info("applying the retention and topics of a log, on which the region's nodes agree",
		"max_age", cfg.MaxAge, "max_bytes", cfg.MaxBytes, "max_entries", cfg.MaxEntries, "topics", cfg.Topics)
	return w.updateStream(ctx, cfg)
}

// prepareCopy raises the limits of a slave's copy. They may date from before a change that this node has missed, and would
// remove the entries that it is about to copy.
func (w *worker) prepareCopy(ctx context.Context) {
	if w.keep(w.Current()) == nil {
		return
	}
	waiting, cancel := context.WithTimeout(ctx, slaveAgreementTimeout)
	defer cancel()
	sys.Poll(waiting, agreementPollInterval/10, func() bool { return w.shared.Configured.MayDelete(w.ID.Log) })
	cfg := w.originConfig()
	applied, err := w.shared.Broker.HasLimits(ctx, cfg)
	if err == nil && !applied {
		err = w.updateStream(ctx, cfg)
	}
	w.Task(limitsTask).Report(ctx, err) // followLimits retries
}

// updateStream applies cfg to the existing log.
func (w *worker) updateStream(ctx context.Context, cfg logdef.LogConfig) error {
	cfg.Guarded = cfg.Guarded || cfg.Fenced
	cfg.Fenced = false // a master's open log must stay open
	_, err := w.shared.Broker.OpenOrigin(ctx, cfg)
	return err
}

// topicRoutes has the topics for which the broker's gate was last set up, by log. They change with the files of other nodes.
type topicRoutes map[geo.LogName][]geo.Topic

// update sets up the gate for the topics of now. It returns false if that must be repeated, for example until a log is open.
func (routes topicRoutes) update(now *configs.Config, workers *workerSet) (done bool) {
	done = true
	for _, log := range now.Logs {
		before, known := routes[log.Name]
		if known && !slices.Equal(before, log.Topics) {
			removed := slices.DeleteFunc(slices.Clone(before), func(t geo.Topic) bool {
				return slices.Contains(log.Topics, t) || slices.Contains(now.TopicsExcept(log.Name), t)
			})
			if !reroute(workers, log.Name, removed) {
				done = false
				continue
			}
		}
		routes[log.Name] = log.Topics
	}
	return done
}

// reroute routes the current topics of an open log to its queues, and releases those that were removed.
func reroute(workers *workerSet, log geo.LogName, removed []geo.Topic) (ok bool) {
	var last *worker
	for _, w := range workers.all() {
		if w.ID.Log != log || !w.IsOwn() || w.queue.Former() {
			continue
		}
		if !w.IsOrigin() || !w.Opened() {
			return false
		}
		last = w
	}
	if last == nil {
		return true
	}
	return last.shared.Broker.Gate().Admit(removed) == nil && last.queue.Admit() == nil
}
