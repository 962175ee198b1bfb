package failover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// voteTimeout is how long an operation waits for a majority.
const voteTimeout = 15 * time.Second

// errSuperseded reports that another decision was made during an operation.
var errSuperseded = errors.New("another decision was made in the meantime")

// RebuildRegion handles an api.RebuildRegionRequest.
func (c *Controller) RebuildRegion(ctx context.Context, req api.RebuildRegionRequest, report api.Report) (api.Outcome, error) {
	r := &rebuild{c, lifecycle.NewSteps(report, req.DryRun), req}
	if req.SetAside && !c.Restart.Requested() {
		return r.setAside(ctx)
	}
	return r.run(ctx)
}

// propose runs a vote on an operator's decision about a region. It is withdrawn after voteTimeout.
func (c *Controller) propose(ctx context.Context, region geo.Region, by *vote.Override, decide func(now states.Decision) (states.Decision, error)) (states.Decision, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, voteTimeout, fmt.Errorf("%w: too few voters responded within %v", api.ErrNotReady, voteTimeout))
	defer cancel()
	return c.decider(region).want(ctx, &intent{decide: decide, override: by})
}

// checkMayPropose returns an error if this node cannot propose decisions, for example because its region was removed.
func (c *Controller) checkMayPropose(ctx context.Context) error {
	if why := c.removed(); why != "" {
		return fmt.Errorf("%w: %s", api.ErrRefused, why)
	}
	if own := c.Decisions.Of(c.Config.Region); own.Impairment != "" {
		next := "move its work to another region with geomq failover --from " + string(own.Region)
		if own.State.Away() {
			next = fmt.Sprintf("its work has already moved to %s", own.StandIn)
		}
		return fmt.Errorf("%w: %s cannot carry out this operation until it is repaired (%s); %s", api.ErrRefused, own.Region, own.Impairment, next)
	}
	return c.checkVoter(ctx)
}

// checkRegions rejects regions that are not part of the deployment.
func (c *Controller) checkRegions(named ...geo.Region) error {
	for _, region := range named {
		if all := c.regions(); !slices.Contains(all, region) {
			return api.NoRegion(region, all)
		}
	}
	return nil
}

// awaitReachability waits until it is known whether these regions are reachable, which a starting node cannot tell yet.
func (c *Controller) awaitReachability(ctx context.Context, report api.Report, of ...geo.Region) error {
	unsure := func() (some []geo.Region) {
		c.evaluator.query(func(m *states.Machine) { some = m.Unseen() })
		return slices.DeleteFunc(some, func(v geo.Region) bool { return !slices.Contains(of, v) })
	}
	first := unsure()
	if len(first) == 0 {
		return nil
	}
	note := "no heartbeat yet since node " + c.Config.Node + " started"
	return lifecycle.NewSteps(report, false).Do(ctx, "check whether "+geo.Names(first)+" is reachable", 0, note, func(ctx context.Context, _ func(uint64)) error {
		return lifecycle.Until(ctx, func() bool { return len(unsure()) == 0 })
	})
}

// writtenLogs returns the region's logs that producers write, on any of its brokers.
func (c *Controller) writtenLogs() (all []*logs.Log) {
	for _, log := range c.Workers.Logs() {
		if log.IsOrigin() && !log.ID.Log.Internal() && !c.Workers.Former(log) {
			all = append(all, log)
		}
	}
	return all
}

// acceptsWrites reports whether a log accepts producers. If another broker leads it, its fence decides.
func acceptsWrites(ctx context.Context, log *logs.Log) (bool, error) {
	now := log.State()
	if log.Leads.Load() || now.DownBroker != "" {
		return now.Open && now.Fenced == "" && now.DownBroker == "", nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return false, err
	}
	fenced, err := held.Fenced(ctx)
	return !fenced, err
}

// checkReplicated returns an error if the region's disks hold entries that no other region has. A drain ensures that
// for the tails of its own logs.
func (c *Controller) checkReplicated(ctx context.Context, without []geo.Region) error {
	region := c.Config.Region
	sums, err := c.Records.Ledger.Summary(ctx)
	if err != nil && !errors.Is(err, ledger.ErrRecord) { // a corrupt record cannot be republished
		return fmt.Errorf("%w: could not read the ledger of %s: %w; see geomq status, and try again", api.ErrNotReady, region, err)
	}
	for _, sum := range sums {
		if open := sum.Entries - sum.Republished; open > 0 {
			return fmt.Errorf("%w: the ledger of %s has %d entries of %s that are in no log: republish or discard them first (geomq ledger republish --log %s --region %s)", api.ErrRefused, region, open, sum.Log, sum.Log, region)
		}
	}
	return c.checkLogs(ctx, without)
}

// checkLogs is the part of checkReplicated that compares the region's copies with those of the other regions.
func (c *Controller) checkLogs(ctx context.Context, without []geo.Region) error {
	for _, log := range c.Workers.Logs() {
		_, extent, err := lifecycle.Lookup(ctx, log)
		if err != nil {
			return fmt.Errorf("%w: could not check that other regions have all entries of %s: %w; try again, or see docs/operating.md, replacing a disk", api.ErrNotReady, log.ID, err)
		}
		if extent.Last == 0 {
			continue // this region has no copy, or the copy has never had an entry
		}
		if log.NoOrigin() && extent.Entries == 0 {
			continue
		}
		others := slices.DeleteFunc(log.OtherRegions(), func(r geo.Region) bool { return slices.Contains(without, r) })
		if log.IsOrigin() {
			if len(others) == 0 && extent.Entries > 0 {
				return fmt.Errorf("%w: no other region would have %s", api.ErrRefused, log.ID)
			}
			continue
		}
		replies, silent := log.QueryAll(ctx, others)
		longest := geo.Offset(0)
		for _, s := range replies {
			longest = max(longest, s.Extent.Last)
		}
		if longest < extent.Last {
			return fmt.Errorf("%w: no other reachable region has offsets %d…%d of %s; no response from %s", api.ErrRefused, longest+1, extent.Last, log.ID, geo.Names(slices.Sorted(maps.Keys(silent))))
		}
	}
	return nil
}
