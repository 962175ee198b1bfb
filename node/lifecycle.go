package node

import (
	"context"
	"slices"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/logadmin"
	"geomq/internal/feature/settings"
	"geomq/internal/service/lifecycle"
)

// registerFeatures lists everything that operations must consult. TestEveryFeatureIsRegistered fails if a component is
// missing.
func registerFeatures(n *Node) {
	n.features = lifecycle.Registry{Events: n.events, Features: []lifecycle.Feature{
		n.groups,
		n.groups.Dead,
		delayed.Lifecycle{Scheduler: n.delayed, Peers: &n.peers},
		delayed.Lifecycle{Scheduler: n.delayed, Peers: &n.peers, Transactions: true},
		n.buckets,
		n.views,
		n.clientStreams,
		settings.Lifecycle{Users: n.users},
		logadmin.Lifecycle{},
		n.confirmations,
	}}
	n.definitions = &lifecycle.DefinitionCopier{Region: n.cfg.Region, Node: n.cfg.Node, Log: n.control, Members: n.membership, Features: n.features.Features}
}

// replicaOperations adds the consequences for features to the operations on replicas.
type replicaOperations struct {
	admin.ReplicaOperator
	node *Node
}

func (o replicaOperations) Repair(ctx context.Context, op admin.RepairRequest, report admin.Report) (admin.Outcome, error) {
	out, err := o.ReplicaOperator.Repair(ctx, op, report)
	id, _ := geo.ParseCommitLog(op.Log) // Repair has rejected an invalid name
	if log := o.node.workers.Find(id); err == nil && log != nil {
		o.node.features.DescribeRecovery(lifecycle.NewSteps(report, op.DryRun), log)
	}
	return out, err
}

func (o replicaOperations) PauseLinks(ctx context.Context, op admin.PauseLinksRequest, report admin.Report) (admin.Outcome, error) {
	out, err := o.ReplicaOperator.PauseLinks(ctx, op, report)
	if err == nil && op.Seconds > 0 {
		o.node.features.Describe(ctx, lifecycle.NewSteps(report, op.DryRun), lifecycle.Operation{Kind: lifecycle.LinkPause, Region: op.From, Log: op.Log})
	}
	return out, err
}

func (o replicaOperations) SetLinks(ctx context.Context, op admin.SetLinksRequest, report admin.Report) (admin.Outcome, error) {
	out, err := o.ReplicaOperator.SetLinks(ctx, op, report)
	if err == nil && op.MaxRate > 0 {
		o.node.features.Describe(ctx, lifecycle.NewSteps(report, op.DryRun), lifecycle.Operation{Kind: lifecycle.LinkLimit, Region: op.From, Log: op.Log})
	}
	return out, err
}

// abandoned describes what the local region abandons when its configuration changes from now to next.
func (r reloader) abandoned(ctx context.Context, now, next *configs.Config) (all []string) {
	region := r.cfg.Region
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
		if text := r.features.Warning(ctx, lifecycle.Operation{Kind: lifecycle.Unconfigure, Region: region, Log: log.Name}); text != "" {
			all = append(all, text)
		}
	}
	return all
}
