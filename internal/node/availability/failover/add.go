package failover

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// AddRegion handles an api.AddRegionRequest.
func (c *Controller) AddRegion(ctx context.Context, req api.AddRegionRequest, report api.Report) (api.Outcome, error) {
	if err := c.checkMayPropose(ctx); err != nil {
		return api.Outcome{}, err
	}
	if err := c.awaitAdditions(ctx); err != nil {
		return api.Outcome{}, err
	}
	current := c.Registry.Of(req.Region)
	addition := &change{ctrl: c, steps: lifecycle.NewSteps(report, req.DryRun), membership: states.Membership{
		Region: req.Region, Number: current.Number + 1, Spared: req.Spared, Reason: req.Reason,
	}}
	if slices.Contains(c.Registry.Parties(), req.Region) {
		addition.membership = current
		if current.Number == 0 {
			return api.Outcome{}, fmt.Errorf("%w: %s is part of the deployment already", api.ErrRefused, req.Region)
		}
	} else if err := addition.mayAdd(ctx); err != nil {
		return api.Outcome{}, err
	}
	if err := addition.run(ctx); err != nil {
		return api.Outcome{}, err
	}
	c.Features.Describe(ctx, addition.steps, lifecycle.Operation{Kind: lifecycle.RegionAdd, Region: req.Region})
	text := fmt.Sprintf("%s is part of the deployment and receives %s. Check its progress with: geomq link ls", req.Region, addition.logs())
	if req.DryRun {
		text = fmt.Sprintf("%s would be part of the deployment, and receive %s", req.Region, addition.logs())
	}
	return api.Outcome{Text: text}, nil
}

// mayAdd returns an error if the region cannot be added.
func (c *change) mayAdd(ctx context.Context) error {
	ctrl, region := c.ctrl, c.membership.Region
	known, _ := ctrl.Registry.Changes().With(c.membership)
	next := with(ctrl.Settings.Running(), known)
	if problems := next.Validate(); len(problems) > 0 {
		return fmt.Errorf("%w: the configuration of %s does not allow it: %w", api.ErrRefused, ctrl.Config.Node, problems)
	}
	if len(ctrl.nodesOf(region)) == 0 {
		return fmt.Errorf("%w: no node of %s is known: start it first, with a configuration that names the regions %s, has the same logs and gossip.key as here, and this node's gossip address (%s) in gossip.join",
			api.ErrRefused, region, geo.Names(next.Regions), ctrl.Gossip.Addr())
	}
	ctx, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
	defer cancel()
	configuredRegions := c.configuredRegions(ctx)
	if configuredRegions != nil && ctrl.Registry.Of(region).Gone { // it knows the later membership changes, and applies them once it is added
		configuredRegions = slices.Sorted(slices.Values(known.Regions(configuredRegions)))
	}
	if configuredRegions != nil && !slices.Equal(configuredRegions, slices.Sorted(slices.Values(next.Regions))) {
		return fmt.Errorf("%w: the configuration of %s lists the regions %s, but must list %s: change it, and restart its nodes", api.ErrRefused, region, geo.Names(configuredRegions), geo.Names(next.Regions))
	}
	for _, log := range next.Logs {
		if !slices.Contains(log.Regions, region) {
			continue
		}
		for _, id := range log.CommitLogs(region) {
			there, _, err := mirror.QueryHolder(ctx, ctrl.Network, region, id, ctrl.Config.Region)
			switch {
			case err != nil:
				return fmt.Errorf("%w: the node of %s does not respond: %w", api.ErrRefused, region, err)
			case !there.Exists:
				return fmt.Errorf("%w: %s has no %s yet: wait until its node is ready, add the log to its configuration, or exclude the log: --spare %s", api.ErrRefused, region, id, log.Name)
			}
		}
	}
	return c.keepsMajority()
}

// configuredRegions returns the sorted regions that the new region's node is configured with, or nil if its admin API
// is unreachable.
func (c *change) configuredRegions(ctx context.Context) (configuredRegions []geo.Region) {
	status, err := c.ctrl.Peers.Status(ctx, c.membership.Region)
	if err != nil {
		return nil
	}
	for _, r := range status.Regions {
		if r.Configured {
			configuredRegions = append(configuredRegions, r.Name)
		}
	}
	slices.Sort(configuredRegions)
	return configuredRegions
}

// logs lists the logs that a new region receives.
func (c *change) logs() string {
	known, _ := c.ctrl.Registry.Changes().With(c.membership)
	next := with(c.ctrl.Settings.Running(), known)
	var names []string
	for _, log := range next.Logs {
		if slices.Contains(log.Regions, c.membership.Region) {
			names = append(names, string(log.Name))
		}
	}
	if len(names) == 0 {
		return "no log"
	}
	return strings.Join(names, ", ")
}
