package node

import (
	"context"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
)

// features lists everything that operations must consult. TestEveryFeatureIsRegistered fails if a component is
// missing.
func (c *components) features(remote *peers.Peers, users *settings.Users) []lifecycle.Feature {
	return []lifecycle.Feature{
		c.groups,
		c.groups.Dead,
		delayed.Lifecycle{Scheduler: c.delayed, Peers: remote},
		delayed.Lifecycle{Scheduler: c.delayed, Peers: remote, Transactions: true},
		c.buckets,
		c.views,
		c.clientStreams,
		settings.Lifecycle{Users: users},
		logadmin.Lifecycle{},
		c.confirmations,
	}
}

// replicaOperations adds the consequences for features to the operations on replicas.
type replicaOperations struct {
	api.ReplicaOperator
	workers  logs.Set
	features *lifecycle.Registry
}

func (o replicaOperations) Repair(ctx context.Context, op api.RepairRequest, report api.Report) (api.Outcome, error) {
	out, err := o.ReplicaOperator.Repair(ctx, op, report)
	id, _ := geo.ParseCommitLog(op.Log) // Repair has rejected an invalid name
	if log := o.workers.Find(id); err == nil && log != nil {
		o.features.DescribeRecovery(lifecycle.NewSteps(report, op.DryRun), log)
	}
	return out, err
}

func (o replicaOperations) PauseLinks(ctx context.Context, op api.PauseLinksRequest, report api.Report) (api.Outcome, error) {
	out, err := o.ReplicaOperator.PauseLinks(ctx, op, report)
	if err == nil && op.Seconds > 0 {
		change := lifecycle.Operation{Kind: lifecycle.LinkPause, Region: op.From, Log: op.Log}
		o.features.Describe(ctx, lifecycle.NewSteps(report, op.DryRun), change)
	}
	return out, err
}

func (o replicaOperations) SetLinks(ctx context.Context, op api.SetLinksRequest, report api.Report) (api.Outcome, error) {
	out, err := o.ReplicaOperator.SetLinks(ctx, op, report)
	if err == nil && op.MaxRate > 0 {
		change := lifecycle.Operation{Kind: lifecycle.LinkLimit, Region: op.From, Log: op.Log}
		o.features.Describe(ctx, lifecycle.NewSteps(report, op.DryRun), change)
	}
	return out, err
}
