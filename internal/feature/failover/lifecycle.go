package failover

import (
	"context"

	"geomq/internal/admin/api"
	"geomq/internal/service/lifecycle"
)

// Operations extends Commands with their consequences for features.
type Operations struct{ *Commands }

// AddRegion implements api.Operator.
func (o Operations) AddRegion(ctx context.Context, req api.AddRegionRequest, report api.Report) (api.Outcome, error) {
	out, err := o.Commands.AddRegion(ctx, req, report)
	if err == nil {
		o.ctrl.Features.Describe(ctx, lifecycle.NewSteps(report, req.DryRun), lifecycle.Operation{Kind: lifecycle.RegionAdd, Region: req.Region})
	}
	return out, err
}

// DrainRegion implements api.Operator.
func (o Operations) DrainRegion(ctx context.Context, req api.DrainRegionRequest, report api.Report) (api.Outcome, error) {
	out, err := o.Commands.DrainRegion(ctx, req, report)
	if err == nil {
		o.ctrl.Features.Describe(ctx, lifecycle.NewSteps(report, req.DryRun), lifecycle.Operation{Kind: lifecycle.RegionDrain, Region: req.Region})
	}
	return out, err
}

// RebuildRegion implements api.Operator.
func (o Operations) RebuildRegion(ctx context.Context, req api.RebuildRegionRequest, report api.Report) (api.Outcome, error) {
	if !req.SetAside || o.ctrl.Restart.Requested() {
		return o.Commands.RebuildRegion(ctx, req, report)
	}
	r := &rebuild{o.Commands, lifecycle.NewSteps(report, req.DryRun), req}
	return r.setAside(ctx, o)
}
