package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

// DrainRegion handles an api.DrainRegionRequest.
func (c *Controller) DrainRegion(ctx context.Context, req api.DrainRegionRequest, report api.Report) (api.Outcome, error) {
	d := &drain{ctrl: c, req: req, steps: lifecycle.NewSteps(report, req.DryRun)}
	out, err := d.execute(ctx)
	if err == nil {
		c.Features.Describe(ctx, d.steps, lifecycle.Operation{Kind: lifecycle.RegionDrain, Region: req.Region})
	}
	return out, err
}

// execute checks and runs the drain, and describes its outcome.
func (d *drain) execute(ctx context.Context) (api.Outcome, error) {
	req := d.req
	if err := d.ctrl.checkMayPropose(ctx); err != nil {
		return api.Outcome{}, err
	}
	if !req.DryRun {
		if !d.ctrl.evaluator.beginDrain() {
			return api.Outcome{}, fmt.Errorf("%w: %s is already being drained: geomq region ls shows when that is done", api.ErrRefused, req.Region)
		}
		defer d.ctrl.evaluator.endDrain()
	}
	if err := d.check(); err != nil {
		return api.Outcome{}, err
	}
	if err := d.run(ctx); err != nil {
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("%s has handed its work over to %s and may be stopped; it fails back once all its running nodes have restarted, or with `geomq failback %s`", req.Region, d.to, req.Region)
	if d.late != nil {
		text = fmt.Sprintf("%s has handed its work over to %s, but %v: before you stop it, wait until geomq group show names another region", req.Region, d.to, d.late)
	}
	if len(d.failed) > 0 {
		text += fmt.Sprintf("; %s failed during the drain, and will fetch any missing entries from the other regions", geo.Names(d.failed))
	}
	if req.DryRun {
		text = fmt.Sprintf("%s would hand its work over to %s", req.Region, d.to)
	}
	return api.Outcome{Entries: d.entries, Text: text}, nil
}

// drain is one operation that hands over the local region's work.
type drain struct {
	ctrl  *Controller
	req   api.DrainRegionRequest
	steps lifecycle.Steps
	// discardsDisks is set for a removal or a rebuild, in which only the operator may decide to skip a region.
	discardsDisks bool

	hadTarget time.Time    // when a usable region was last seen
	failed    []geo.Region // regions that have failed during the drain, which no longer waits for them
	to        geo.Region   // the failover region
	entries   uint64       // entries that other regions lacked
	late      error        // why consumer groups have not moved, or nil
}

// check verifies that there is a failover region, and that all regions that must catch up are reachable.
func (d *drain) check() error {
	ctrl, region := d.ctrl, d.req.Region
	if err := ctrl.checkRegions(d.req.Without...); err != nil {
		return err
	}
	now := ctrl.Decisions.Of(region)
	if now.State != states.Up {
		return fmt.Errorf("%w: %s%s", api.ErrRefused, now, drainHint(now))
	}
	target, reasons := d.target()
	if target == "" {
		return d.noTarget(reasons)
	}
	d.to = target
	for _, silent := range ctrl.Silent() {
		if slices.Contains(ctrl.regions(), silent) && !slices.Contains(d.req.Without, silent) {
			return fmt.Errorf("%w: %s is unreachable, and would not receive all entries: wait for it, or drain --without %s", api.ErrRefused, silent, silent)
		}
	}
	return nil
}

// drainHint returns advice for a region that cannot be drained now.
func drainHint(now states.Decision) string {
	switch now.State {
	case states.Drained:
		return "; it may be stopped"
	case states.Returning:
		return fmt.Sprintf("; drain it after it has failed back, which geomq failback %s does now", now.Region)
	case states.Joining:
		return "; drain it once it has caught up"
	}
	return ""
}

// run closes the logs, waits for the replicas and hands over. On failure the logs are reopened.
func (d *drain) run(ctx context.Context) (err error) {
	ctrl, region := d.ctrl, d.req.Region
	var closing states.Decision // zero if nothing was closed, as in a dry run
	defer func() {
		if err != nil && !d.req.DryRun {
			ctrl.evaluator.abandon()
			err = fmt.Errorf("%w; the drain of %s is undone", err, region)
		}
	}()
	if !d.req.DryRun {
		ctrl.evaluator.setDrained(true)
	}
	err = d.steps.Do(ctx, "close the logs to producers", 0, "clients of gateways go to other regions", func(ctx context.Context, _ func(uint64)) error {
		closing, err = d.ctrl.propose(ctx, region, nil, func(now states.Decision) (states.Decision, error) {
			if now.State != states.Up {
				return now, fmt.Errorf("%w: %s", errSuperseded, now)
			}
			return states.Decision{Region: region, State: states.Draining, StandIn: region, Reason: lifecycle.WithReason("an operator requested it", d.req.Reason)}, nil
		})
		if err != nil {
			return err
		}
		return d.until(ctx, closing, func() bool { return d.closed(ctx) })
	})
	for _, own := range ctrl.Workers.Logs() {
		if err != nil {
			return err
		}
		if own.IsOrigin() && !own.ID.Log.Internal() {
			err = d.awaitReplicas(ctx, closing, own)
		}
	}
	if err == nil && !d.req.DryRun {
		d.to, err = d.successor(ctx, closing)
	}
	if err != nil {
		return err
	}
	return d.steps.Do(ctx, "hand over to "+string(d.to), 0, "", func(ctx context.Context, _ func(uint64)) error {
		_, err := d.ctrl.propose(ctx, region, nil, func(now states.Decision) (states.Decision, error) {
			if err := d.checkCurrent(closing); err != nil {
				return now, err
			}
			return states.Decision{Region: region, State: states.Drained, StandIn: d.to, Reason: lifecycle.WithReason("it was drained", d.req.Reason)}, nil
		})
		if err == nil {
			err = d.awaitDrained(ctx, closing)
		}
		if err == nil {
			d.late = ctrl.Features.HandOver(ctx)
			if now := ctrl.Decisions.Of(region); now.State == states.Drained {
				d.to = now.StandIn // another region has taken over if the first has failed meanwhile
			}
		}
		return cmp.Or(err, context.Cause(ctx))
	})
}

// awaitDrained waits until the handover is in the control log. A node that stops voting just after it has won the vote
// does not know whether it has written the decision.
func (d *drain) awaitDrained(ctx context.Context, closing states.Decision) error {
	if err := lifecycle.Until(ctx, func() bool { return d.checkCurrent(closing) != nil }); err != nil {
		return err
	}
	if d.ctrl.evaluator.decided().State == states.Drained {
		return nil
	}
	return d.checkCurrent(closing)
}

// closed reports whether all logs of the region reject producers, and all accepted messages are stored.
func (d *drain) closed(ctx context.Context) bool {
	return !slices.ContainsFunc(d.ctrl.writtenLogs(), func(log *logs.Log) bool {
		taking, err := acceptsWrites(ctx, log)
		if err != nil || taking || log.Leads.Load() || log.State().DownBroker != "" {
			return err != nil || taking
		}
		_, err = log.Stored().Fence(ctx) // already fenced; this waits for the log's final end
		return err != nil
	})
}

// checkCurrent returns an error if the decision that began the drain was cancelled or superseded.
func (d *drain) checkCurrent(closing states.Decision) error {
	if d.ctrl.evaluator.isCancelled(closing) {
		return fmt.Errorf("%w: another node has replaced %s as the voter of %s: repeat the command", api.ErrRefused, d.ctrl.Config.Node, d.req.Region)
	}
	if now := d.ctrl.Decisions.Of(d.req.Region); now.Term != closing.Term {
		return fmt.Errorf("%w: %s", errSuperseded, now)
	}
	return nil
}

// until waits for done. It fails if the drain has ended or cannot complete.
func (d *drain) until(ctx context.Context, closing states.Decision, done func() bool) error {
	for {
		if err := d.checkCurrent(closing); err != nil {
			return err
		}
		d.noteFailures()
		if err := d.checkTargets(); err != nil {
			return err
		}
		if done() {
			return nil
		}
		if !sys.Sleep(ctx, lifecycle.PollInterval) {
			return context.Cause(ctx)
		}
	}
}

// successor returns a region whose own control log shows that it was serving after the local logs were closed. Cached
// state may be stale, and two regions that are drained at once would then hand over to each other.
func (d *drain) successor(ctx context.Context, closing states.Decision) (next geo.Region, err error) {
	ctrl := d.ctrl
	err = d.until(ctx, closing, func() bool {
		asked, _ := d.target()
		if asked == "" || !ctrl.readAll(ctx, asked) {
			return false
		}
		next, _ = d.target()
		return next == asked
	})
	return next, err
}

// awaitReplicas waits until every required region has all entries of a log.
func (d *drain) awaitReplicas(ctx context.Context, closing states.Decision, own *logs.Log) error {
	lag, behind := d.lag(ctx, own)
	d.entries += lag
	name := "replicate " + own.ID.Stream() + " to all regions"
	return d.steps.Do(ctx, name, lag, behind, func(ctx context.Context, _ func(uint64)) error {
		return d.until(ctx, closing, func() bool {
			left, behind := d.lag(ctx, own)
			d.steps.Report(api.Step{Name: name, State: api.StepRunning, Done: lag - min(left, lag), Total: lag, Note: behind})
			return left == 0
		})
	})
}

// lag returns the largest lag of any region, and a note on the lagging regions. An unreachable region lags by at least
// one.
func (d *drain) lag(ctx context.Context, own *logs.Log) (longest uint64, who string) {
	extent, err := own.Stored().Extent(ctx)
	if err != nil {
		return 1, ""
	}
	var behind []geo.Region
	for _, region := range d.awaited(own) {
		queries, cancel := wan.WithTimeout(ctx, logs.QueryTimeout, d.ctrl.Network, region)
		there, _, err := mirror.QueryHolder(queries, d.ctrl.Network, region, own.ID, d.req.Region)
		cancel()
		left := uint64(extent.Last - min(there.Extent.Last, extent.Last))
		noReplica := !there.Exists && extent.Last > 0
		if err != nil || there.Problem != "" || noReplica {
			left = max(left, 1)
		}
		if left > 0 {
			behind = append(behind, region)
		}
		longest = max(longest, left)
	}
	return longest, waitsFor(behind, d.ctrl.Silent())
}

const resumeHint = "; if a link is paused (geomq link ls), run geomq link resume"

// waitsFor describes the regions that a drain is waiting for, and how to proceed without them.
func waitsFor(behind, silent []geo.Region) string {
	if len(behind) == 0 {
		return ""
	}
	text := "waiting for " + geo.Names(behind)
	away := slices.DeleteFunc(slices.Clone(behind), func(r geo.Region) bool { return !slices.Contains(silent, r) })
	if lagging := slices.DeleteFunc(slices.Clone(behind), func(r geo.Region) bool { return slices.Contains(silent, r) }); len(lagging) > 0 {
		text += resumeHint + ", or repeat the command with --without " + strings.ReplaceAll(geo.Names(lagging), " ", "")
	}
	if len(away) > 0 {
		text += "; no response from " + geo.Names(away)
	}
	return text
}
