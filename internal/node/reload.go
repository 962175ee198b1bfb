package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gateway"
	"geomq/geo/users"
	"geomq/internal/node/messaging/broadcast"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/replication"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/peers"
	"geomq/internal/node/service/topology"
)

// restartWarningInterval is how often the consequences of a pending restart are assessed.
const restartWarningInterval = 10 * time.Second

// reloader applies configuration changes to a running node.
type reloader struct {
	initial   *configs.Config // the configuration that the node was created with
	settings  *settings.File
	shared    *service.Shared
	metadata  *metadata
	planner   *planner
	tuning    *replication.Tuning
	broadcast *broadcast.Service
	gateway   *gateway.Gateway // may be nil
	directory func() *peers.Directory
}

// follow pushes configuration changes to the components that do not poll for them, until ctx is cancelled.
func (r *reloader) follow(ctx context.Context) {
	routes := topicRoutes{}
	routes.update(r.initial, r.planner.workers)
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
		if !routes.update(now, r.planner.workers) {
			retry = time.After(time.Second)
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
func (r *reloader) apply(ctx context.Context, prev, now *configs.Config) error {
	if prev == now {
		return nil
	}
	keys, err := now.Gossip.Keys()
	if err != nil {
		return err
	}
	if err := r.shared.Gossip.UseKeys(keys); err != nil {
		return err
	}
	r.shared.Broker.SetKeys(validSecrets(r.settings.Current()))
	r.shared.Gossip.Join(now.Gossip.Join)
	r.tuning.Retune()
	if r.gateway != nil {
		r.gateway.Follow(r.directory(), gatewayOptions(now))
	}
	r.reportAbandoned(ctx, prev, now)
	known := r.metadata.positions.Definitions()
	r.metadata.deadLetterLogs.Ensure(known)
	errs := []error{topology.Save(now), r.planner.syncWorkers(ctx)}
	before := append(prev.DelayedLogs(), prev.Logs...)
	for _, log := range append(now.DelayedLogs(), now.Logs...) {
		at := slices.IndexFunc(before, func(l configs.Log) bool { return l.Name == log.Name })
		if at >= 0 && !sameStream(&before[at], &log) {
			errs = append(errs, r.planner.changeLog(ctx, log.Name))
		}
	}
	// These follow their source log, or a configuration that names them now.
	for _, derived := range slices.Concat(r.metadata.deadLetterLogs.All(), r.metadata.sequences.OrderLogs()) {
		errs = append(errs, r.planner.changeLog(ctx, derived.Name))
	}
	return errors.Join(errs...)
}

// sameStream reports whether two settings of a log need the same stream, as far as they can change while the node runs.
func sameStream(a, b *configs.Log) bool {
	return a.Retention == b.Retention && a.DedupeWindow == b.DedupeWindow && a.Copies == b.Copies && slices.Equal(a.Topics, b.Topics)
}

// reportAbandoned records the unfinished work in the logs that a reload takes away from the region. A reload cannot be
// refused, but deletes nothing.
func (r *reloader) reportAbandoned(ctx context.Context, prev, now *configs.Config) {
	abandoned := strings.Join(r.abandoned(ctx, prev, now), "; ")
	if abandoned == "" {
		return
	}
	node := r.shared.Config.Node
	text := fmt.Sprintf("node %s no longer holds some logs, and abandons %s; to resume, add %s to their regions again",
		node, abandoned, r.shared.Config.Region)
	r.shared.Log.Warn(text)
	key := string(control.NodeConfiguration) + "/" + node + "/abandoned"
	r.shared.Events.Record(control.Record{Kind: control.NodeConfiguration, Key: key, Text: text})
}

// setUsers applies a changed users file.
func (r *reloader) setUsers(directory *users.Directory) error {
	return errors.Join(r.shared.Broker.SetUsers(directory), r.broadcast.SyncTeams())
}

// abandoned describes what the local region abandons when its configuration changes from now to next.
func (r *reloader) abandoned(ctx context.Context, now, next *configs.Config) (all []string) {
	region := r.shared.Config.Region
	kept := func(name geo.LogName) bool {
		return slices.ContainsFunc(append(next.DelayedLogs(), next.Logs...), func(l configs.Log) bool {
			return l.Name == name && slices.Contains(l.Regions, region)
		})
	}
	for _, log := range append(now.DelayedLogs(), now.Logs...) {
		if !slices.Contains(log.Regions, region) {
			continue
		}
		if kept(log.Name) {
			continue
		}
		// If a delayed-message log is removed together with its target, the target's warning covers both.
		if target, delays := log.Awaited(); delays && !kept(target) {
			continue
		}
		if text := r.shared.Features.Warning(ctx, lifecycle.Operation{Kind: lifecycle.Unconfigure, Region: region, Log: log.Name}); text != "" {
			all = append(all, text)
		}
	}
	return all
}
