package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/users"
	"geomq/internal/service/topology"
)

// restartWarningInterval is how often the consequences of a pending restart are assessed.
const restartWarningInterval = 10 * time.Second

// reloader applies configuration changes to a running node.
type reloader struct{ *Node }

// follow pushes configuration changes to the components that do not poll for them, until ctx is cancelled.
func (r reloader) follow(ctx context.Context) {
	for prev := r.initial; ; {
		now, changed := r.settings.Now()
		err := r.apply(ctx, prev, now)
		if ctx.Err() != nil {
			return
		}
		r.settings.Applied(now, err)
		var retry <-chan time.Time
		if next := r.settings.Next(); next != nil {
			r.settings.SetRestartWarnings(r.abandoned(ctx, now, next))
			retry = time.After(restartWarningInterval)
		}
		prev = now
		if err != nil {
			prev, retry = r.initial, time.After(time.Second) // retry everything; apply is idempotent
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
func (r reloader) apply(ctx context.Context, prev, now *configs.Config) error {
	if prev == now {
		return nil
	}
	keys, err := now.Gossip.Keys()
	if err != nil {
		return err
	}
	if err := r.members.UseKeys(keys); err != nil {
		return err
	}
	r.shared.Broker.SetKeys(r.secrets())
	r.members.Join(now.Gossip.Join)
	r.replicas.Tuning.Retune()
	if r.gateway != nil {
		r.gateway.Follow(newDirectory(r.Node), gatewayOptions(now))
	}
	r.reportAbandoned(ctx, prev, now)
	known, _ := r.positions.Definitions()
	r.deadLetterLogs.Ensure(known)
	errs := []error{topology.Save(now), r.syncWorkers(ctx)}
	before := append(prev.DelayedLogs(), prev.Logs...)
	for _, log := range append(now.DelayedLogs(), now.Logs...) {
		at := slices.IndexFunc(before, func(l configs.Log) bool { return l.Name == log.Name })
		if at >= 0 && (before[at].Retention != log.Retention || before[at].DedupeWindow != log.DedupeWindow) {
			errs = append(errs, r.changeLog(ctx, log.Name))
		}
	}
	// These follow their source log, or a configuration that names them now.
	for _, derived := range slices.Concat(r.deadLetterLogs.All(), r.sequences.OrderLogs()) {
		errs = append(errs, r.changeLog(ctx, derived.Name))
	}
	return errors.Join(errs...)
}

// reportAbandoned records the unfinished work in the logs that a reload takes away from the region. A reload cannot be
// refused, but deletes nothing.
func (r reloader) reportAbandoned(ctx context.Context, prev, now *configs.Config) {
	abandoned := strings.Join(r.abandoned(ctx, prev, now), "; ")
	if abandoned == "" {
		return
	}
	text := fmt.Sprintf("node %s no longer holds some logs, and abandons %s; to resume, add %s to their regions again", r.cfg.Node, abandoned, r.cfg.Region)
	r.log.Warn(text)
	r.events.Record(control.Record{Kind: control.NodeConfiguration, Key: string(control.NodeConfiguration) + "/" + r.cfg.Node + "/abandoned", Text: text})
}

// setUsers applies a changed users file.
func (r reloader) setUsers(directory *users.Directory) error {
	return errors.Join(r.shared.Broker.SetUsers(directory), r.broadcast.SyncTeams())
}

// changeLog applies a log's current limits to the region's own queues. Replicas take their limits from their origins.
func (r reloader) changeLog(ctx context.Context, log geo.LogName) error {
	for _, w := range r.workers.all() {
		if w.ID.Log != log || !w.IsOwn() {
			continue
		}
		_, err := r.shared.Broker.Lookup(ctx, w.ID)
		if errors.Is(err, broker.ErrNoLog) {
			continue // it will be created with the new limits
		}
		if err == nil {
			cfg := w.originConfig()
			cfg.Guarded, cfg.Fenced = cfg.Guarded || cfg.Fenced, false // a master's open log must stay open
			_, err = r.shared.Broker.OpenOrigin(ctx, cfg)
		}
		if err != nil {
			return fmt.Errorf("change the limits of %s: %w", w.ID, err)
		}
	}
	return nil
}
