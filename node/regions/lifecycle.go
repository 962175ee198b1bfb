package regions

import (
	"context"

	"geomq/admin"
	"geomq/node/lifecycle"
	"geomq/node/steps"
)

// Operations extends Commands with their consequences for features.
type Operations struct {
	*Orders
	Features *lifecycle.Registry
}

// AddRegion implements admin.Operator.
func (o Operations) AddRegion(ctx context.Context, order admin.AddRegionOrder, report admin.Report) (admin.Outcome, error) {
	defer o.keeper.Places.Hold()()
	out, err := o.Orders.AddRegion(ctx, order, report)
	if err == nil {
		o.Features.Describe(ctx, steps.New(report, order.DryRun), lifecycle.Operation{Kind: lifecycle.RegionAdd, Region: order.Region})
	}
	return out, err
}

// DrainRegion implements admin.Operator.
func (o Operations) DrainRegion(ctx context.Context, order admin.DrainRegionOrder, report admin.Report) (admin.Outcome, error) {
	out, err := o.Orders.DrainRegion(ctx, order, report)
	if err == nil {
		o.Features.Describe(ctx, steps.New(report, order.DryRun), lifecycle.Operation{Kind: lifecycle.RegionDrain, Region: order.Region})
	}
	return out, err
}

// RebuildRegion implements admin.Operator.
func (o Operations) RebuildRegion(ctx context.Context, order admin.RebuildRegionOrder, report admin.Report) (admin.Outcome, error) {
	if !order.SetAside || o.keeper.Ending() {
		return o.Orders.RebuildRegion(ctx, order, report)
	}
	r := &rebuild{o.Orders, steps.New(report, order.DryRun), order}
	return r.setAside(ctx, o)
}
