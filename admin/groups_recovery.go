package admin

import (
	"context"

	"geomq/geo"
	"geomq/geo/group"
)

// GroupRecoverer is implemented by a Backend that handles the messages a group failed to process.
type GroupRecoverer interface {
	AcceptGroupLoss(ctx context.Context, op AcceptGroupLossOrder, report Report) (Outcome, error)
	RetryDead(ctx context.Context, op RetryDeadOrder, report Report) (Outcome, error)
}

// AcceptGroupLossOrder clears the report of the messages that retention has removed so far before
// a group acknowledged them. It does not move the group.
type AcceptGroupLossOrder struct {
	Name   string `json:"name"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (AcceptGroupLossOrder) Verb() string { return "group accept-loss" }

// Dry implements Order.
func (o AcceptGroupLossOrder) Dry() bool { return o.DryRun }

// In implements Order: any region can execute it.
func (o AcceptGroupLossOrder) In() (geo.Region, error) { return "", badGroup(group.CheckName(o.Name)) }

// RetryDeadOrder redelivers the dead letters in Region's own log to their group and to no other.
type RetryDeadOrder struct {
	Name   string     `json:"name"`
	Region geo.Region `json:"region"`
	DryRun bool       `json:"dry_run,omitempty"`
}

// Verb implements Order.
func (RetryDeadOrder) Verb() string { return "group retry-dead" }

// Dry implements Order.
func (o RetryDeadOrder) Dry() bool { return o.DryRun }

// In implements Order: the named region.
func (o RetryDeadOrder) In() (geo.Region, error) { return RepublishDeadOrder(o).In() }
