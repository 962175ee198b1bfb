package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Failover handles an api.FailoverRequest.
func (c *Controller) Failover(ctx context.Context, req api.FailoverRequest, report api.Report) (api.Outcome, error) {
	if err := c.checkMayPropose(ctx); err != nil {
		return api.Outcome{}, err
	}
	if err := c.checkRegions(req.From); err != nil {
		return api.Outcome{}, err
	}
	if err := c.awaitReachability(ctx, report, req.From); err != nil {
		return api.Outcome{}, err
	}
	before := c.Decisions.Of(req.From)
	override, err := c.mayTakeOver(before, req)
	if err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, req.DryRun)
	var decided states.Decision
	err = s.Do(ctx, "fail over from "+string(req.From)+" to "+string(req.To), 0, "", func(ctx context.Context, _ func(uint64)) error {
		decided, err = c.propose(ctx, req.From, override, func(now states.Decision) (states.Decision, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errSuperseded, now)
			}
			return states.Decision{Region: req.From, State: states.Down, StandIn: req.To, Forced: req.Force || now.Forced, Stopped: req.Stopped && override != nil, Reason: lifecycle.WithReason("an operator declared it down", req.Reason)}, nil
		})
		return err
	})
	text := fmt.Sprintf("%s has taken over from %s since %s", req.To, req.From, decided.Since.Format(time.TimeOnly))
	if req.DryRun {
		text = fmt.Sprintf("%s would take over from %s", req.To, req.From)
	}
	if req.Force {
		text += fmt.Sprintf("; messages in flight may be processed twice, %[1]s may still deliver delayed messages that are dropped while it is unreachable, and the work stays there until geomq failback %[1]s", req.From)
	}
	return api.Outcome{Text: text}, err
}

// mayTakeOver returns an error if the failover is not allowed, and the override for voters that the operator has
// declared stopped.
func (c *Controller) mayTakeOver(now states.Decision, req api.FailoverRequest) (*vote.Override, error) {
	var silent []geo.Region
	var serves bool
	c.evaluator.query(func(m *states.Machine) { silent, serves = m.Silent(), m.Serves(req.To) })
	switch {
	case now.StandIn == req.To && (now.Forced || !req.Force):
		return nil, fmt.Errorf("%w: %s", api.ErrRefused, now)
	case now.StandIn == req.From && !slices.Contains(silent, req.From) && !req.Force:
		return nil, fmt.Errorf("%w: %s is reachable, so it need not be declared down: geomq region drain %s hands its work over without loss; if it cannot, add --force", api.ErrRefused, req.From, req.From)
	case !serves:
		return nil, fmt.Errorf("%w: %s is not serving its own work: %s", api.ErrRefused, req.To, c.Decisions.Of(req.To))
	}
	answers := !slices.Contains(silent, req.From)
	if req.Force && answers {
		silent = append(silent, req.From) // it may be unable to vote
	}
	// The operator need not declare a region stopped that is known to be running: it learns of the decision.
	running := len(silent) == 1 && silent[0] == req.From && (answers || now.Impairment != "")
	return overrule(len(c.sites()), silent, req.Stopped || running, cmp.Or(req.Reason, "failover"))
}

// overrule returns an operator's override for the unreachable voters if the others are no majority, or nil. Even with
// two voters it needs --stopped, because the other one may be running and doing the same work.
func overrule(voters int, silent []geo.Region, stopped bool, reason string) (*vote.Override, error) {
	switch {
	case voters-len(silent) > voters/2:
		return nil, nil
	case !stopped:
		return nil, fmt.Errorf("%w: %d of %d voters are reachable, which is no majority: if you are sure that the others (%s) are stopped, add --stopped", api.ErrRefused, voters-len(silent), voters, geo.Names(silent))
	}
	override := &vote.Override{By: "an operator", Reason: reason, Stopped: true}
	for _, region := range silent {
		override.Without = append(override.Without, vote.PeerID(region))
	}
	return override, nil
}

// Failback handles an api.FailbackRequest.
func (c *Controller) Failback(ctx context.Context, req api.FailbackRequest, report api.Report) (api.Outcome, error) {
	if err := c.checkMayPropose(ctx); err != nil {
		return api.Outcome{}, err
	}
	before := c.Decisions.Of(req.Region)
	_, interrupted := c.evaluator.interruptedDrain()
	if !before.State.Away() && !interrupted {
		return api.Outcome{}, fmt.Errorf("%w: %s: there is nothing to fail back", api.ErrRefused, before)
	}
	var unfit string
	var silent []geo.Region
	c.evaluator.query(func(m *states.Machine) { unfit, silent = m.FailbackBlocker(req.Stopped), m.Silent() })
	override, err := overrule(len(c.sites()), silent, req.Stopped, cmp.Or(req.Reason, "failback"))
	if err != nil {
		return api.Outcome{}, err
	}
	if unfit != "" {
		return api.Outcome{}, fmt.Errorf("%w: %s cannot fail back yet: %s", api.ErrRefused, req.Region, unfit)
	}
	s := lifecycle.NewSteps(report, req.DryRun)
	err = s.Do(ctx, "fail back from "+string(before.StandIn), 0, "", func(ctx context.Context, _ func(uint64)) error {
		_, err := c.propose(ctx, req.Region, override, func(now states.Decision) (states.Decision, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errSuperseded, now)
			}
			return states.Decision{Region: req.Region, State: states.Up, StandIn: req.Region, Reason: lifecycle.WithReason("an operator requested the failback", req.Reason)}, nil
		})
		return err
	})
	if err == nil && !req.DryRun {
		c.evaluator.setDrained(false)
	}
	if err == nil {
		err = s.Do(ctx, "open the logs to producers", 0, "", func(ctx context.Context, _ func(uint64)) error {
			all := c.writtenLogs()
			return lifecycle.Until(ctx, func() bool {
				if c.Gate.For(logs.GateDrained) != "" {
					return false // the gate has not seen the decision yet
				}
				return len(all) == 0 || c.Gate.Why() != "" || slices.ContainsFunc(all, func(log *logs.Log) bool {
					taking, err := acceptsWrites(ctx, log)
					return err == nil && taking
				})
			})
		})
	}
	// A drain does not reset the time for which a gateway has seen a broker healthy, but an outage or a restart does.
	text := fmt.Sprintf("%s has failed back; gateways move its clients back now, or, if it was recently stopped or unreachable, once it has been healthy for their home_after (%s on this node)",
		req.Region, c.Settings.Current().Gateway.HomeAfter)
	if req.DryRun {
		text = fmt.Sprintf("%s would fail back from %s", req.Region, before.StandIn)
	}
	return api.Outcome{Text: text}, err
}
