package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/logs"
)

// restartWarningInterval is how often the consequences of a pending restart are assessed.
const restartWarningInterval = 10 * time.Second

// reloader applies configuration changes to a running node.
type reloader struct{ *Node }

// follow pushes configuration changes to the components that do not poll for them, until ctx is cancelled.
func (n reloader) follow(ctx context.Context) {
	for prev := n.cfg; ; {
		now, changed := n.settings.Now()
		err := n.apply(ctx, prev, now)
		if ctx.Err() != nil {
			return
		}
		n.settings.Applied(err)
		var retry <-chan time.Time
		if next := n.settings.Next(); next != nil {
			n.settings.SetRestartWarnings(n.restartWarnings(ctx, next))
			retry = time.After(restartWarningInterval)
		}
		if prev = now; err != nil {
			prev, retry = n.cfg, time.After(time.Second) // retry everything; apply is idempotent
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// apply applies the differences between two configurations. It is idempotent.
func (n reloader) apply(ctx context.Context, prev, now *configs.Config) error {
	if prev == now {
		return nil
	}
	keys, err := now.Gossip.Keys()
	if err != nil {
		return err
	}
	if err := n.members.UseKeys(keys); err != nil {
		return err
	}
	n.broker.SetKeys(n.secrets())
	n.members.Join(now.Gossip.Join)
	n.replicas.Tuning.Retune()
	if n.gateway != nil {
		n.gateway.Follow(newDirectory(n.Node), gatewayOptions(now))
	}
	var errs []error
	before := append(prev.DelayedLogs(), prev.Logs...)
	for _, log := range append(now.DelayedLogs(), now.Logs...) {
		at := slices.IndexFunc(before, func(l configs.Log) bool { return l.Name == log.Name })
		switch {
		case at < 0:
			errs = append(errs, n.startLog(ctx, log))
		case before[at].Retention != log.Retention, before[at].DedupeWindow != log.DedupeWindow:
			errs = append(errs, n.changeLog(ctx, log.Name))
		}
	}
	known, _ := n.positions.Definitions()
	for _, dead := range n.deadLetterLogs.Ensure(known) {
		groupNode(n).StartLog(dead)
	}
	for _, dead := range n.deadLetterLogs.All() { // these follow their source log, or a configuration that names them now
		errs = append(errs, n.changeLog(ctx, dead.Name))
	}
	return errors.Join(errs...)
}

// setUsers applies a changed users file.
func (n reloader) setUsers(directory *users.Directory) error {
	return errors.Join(n.broker.SetUsers(directory), n.broadcast.SyncTeams())
}

// startLog starts the workers of a log that was added at runtime. Some origins may have workers already, because a
// control record about their queues also starts them.
func (n reloader) startLog(ctx context.Context, log configs.Log) error {
	missing := slices.DeleteFunc(slices.Clone(log.Origins()), func(origin geo.Region) bool {
		return slices.ContainsFunc(n.workers.all(), func(w *worker) bool { return w.ID.Log == log.Name && w.ID.Origin == origin })
	})
	if !slices.Contains(log.Regions, n.cfg.Region) || len(missing) == 0 {
		return nil
	}
	if why := n.role.Full(1); why != "" {
		return fmt.Errorf("cannot start log %s: %s", log.Name, why)
	}
	if slices.Contains(missing, n.cfg.Region) {
		if err := n.broker.Block(log.Topics); err != nil { // until it is open
			return fmt.Errorf("block publishes to log %s until it is open: %w", log.Name, err)
		}
	}
	held, err := n.queues.Start(ctx)
	if err != nil {
		return fmt.Errorf("load the queue layout of log %s: %w", log.Name, err)
	}
	for _, id := range n.queuesOf(&log, held) {
		generation, known := n.queues.Known(log.Name, id.Origin)
		if !known {
			generation = logs.Generation{Log: log.Name, Spread: log.Spread()}
		}
		n.queues.StartGeneration(id.Origin, generation)
	}
	return nil
}

// changeLog applies a log's current limits to the region's own queues. Replicas take their limits from their origins.
func (n reloader) changeLog(ctx context.Context, log geo.LogName) error {
	for _, w := range n.workers.all() {
		if w.ID.Log != log || !w.IsOwn() {
			continue
		}
		_, err := n.broker.Lookup(ctx, w.ID)
		if errors.Is(err, broker.ErrNoLog) {
			continue // it will be created with the new limits
		}
		if err == nil {
			cfg := w.originConfig()
			cfg.Guarded, cfg.Fenced = cfg.Guarded || cfg.Fenced, false // a master's open log must stay open
			_, err = n.broker.OpenOrigin(ctx, cfg)
		}
		if err != nil {
			return fmt.Errorf("change the limits of %s: %w", w.ID, err)
		}
	}
	return nil
}
