package regions

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/node/gate"
	"geomq/node/logs"
	"geomq/node/steps"
)

// Failover implements admin.Operator.
func (o *Orders) Failover(ctx context.Context, order admin.FailoverOrder, report admin.Report) (admin.Outcome, error) {
	k := o.keeper
	if err := o.may(ctx); err != nil {
		return admin.Outcome{}, err
	}
	if err := o.check(order.From); err != nil {
		return admin.Outcome{}, err
	}
	if err := o.awaitSigns(ctx, report, order.From); err != nil {
		return admin.Outcome{}, err
	}
	before := k.Decisions.Of(order.From)
	override, err := o.mayTakeOver(before, order)
	if err != nil {
		return admin.Outcome{}, err
	}
	s := steps.New(report, order.DryRun)
	var decided states.Standing
	err = s.Do(ctx, "fail over from "+string(order.From)+" to "+string(order.To), 0, "", func(ctx context.Context, _ func(uint64)) error {
		decided, err = o.have(ctx, order.From, override, func(now states.Standing) (states.Standing, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errOvertaken, now)
			}
			return states.Standing{Region: order.From, State: states.Down, StandIn: order.To, Forced: order.Force || now.Forced, Stopped: order.Stopped && override != nil, Reason: steps.Reasoned("an operator declared it down", order.Reason)}, nil
		})
		return err
	})
	text := fmt.Sprintf("%s has taken over from %s since %s", order.To, order.From, decided.Since.Format(time.TimeOnly))
	if order.DryRun {
		text = fmt.Sprintf("%s would take over from %s", order.To, order.From)
	}
	if order.Force {
		text += fmt.Sprintf("; messages in flight may be processed twice, %[1]s may still deliver delayed messages that are dropped while it is unreachable, and the work stays there until geomq failback %[1]s", order.From)
	}
	return admin.Outcome{Text: text}, err
}

// mayTakeOver returns an error if the failover is not allowed, and the override for voters that the operator has
// declared stopped.
func (o *Orders) mayTakeOver(now states.Standing, order admin.FailoverOrder) (*vote.Override, error) {
	k := o.keeper
	var silent []geo.Region
	var serves bool
	k.judge.ask(func(m *states.Machine) { silent, serves = m.Silent(), m.Serves(order.To) })
	switch {
	case now.StandIn == order.To && (now.Forced || !order.Force):
		return nil, fmt.Errorf("%w: %s", admin.ErrRefused, now)
	case now.StandIn == order.From && !slices.Contains(silent, order.From) && !order.Force:
		return nil, fmt.Errorf("%w: %s is reachable, so it need not be declared down: geomq region drain %s hands its work over without loss; if it cannot, add --force", admin.ErrRefused, order.From, order.From)
	case !serves:
		return nil, fmt.Errorf("%w: %s is not serving its own work: %s", admin.ErrRefused, order.To, k.Decisions.Of(order.To))
	}
	answers := !slices.Contains(silent, order.From)
	if order.Force && answers {
		silent = append(silent, order.From) // it may be unable to vote
	}
	// The operator need not declare a region stopped that is known to be running: it learns of the decision.
	running := len(silent) == 1 && silent[0] == order.From && (answers || now.Impairment != "")
	return overrule(len(k.Config.Parties()), silent, order.Stopped || running, cmp.Or(order.Reason, "failover"))
}

// overrule returns an operator's override for the unreachable voters if the others are no majority, or nil. Even with
// two voters it needs --stopped, because the other one may be running and doing the same work.
func overrule(voters int, silent []geo.Region, stopped bool, reason string) (*vote.Override, error) {
	switch {
	case voters-len(silent) > voters/2:
		return nil, nil
	case !stopped:
		return nil, fmt.Errorf("%w: %d of %d voters are reachable, which is no majority: if you are sure that the others (%s) are stopped, add --stopped", admin.ErrRefused, voters-len(silent), voters, geo.Names(silent))
	}
	override := &vote.Override{By: "an operator", Reason: reason, Stopped: true}
	for _, region := range silent {
		override.Without = append(override.Without, vote.Party(region))
	}
	return override, nil
}

// Failback implements admin.Operator.
func (o *Orders) Failback(ctx context.Context, order admin.FailbackOrder, report admin.Report) (admin.Outcome, error) {
	k := o.keeper
	if err := o.may(ctx); err != nil {
		return admin.Outcome{}, err
	}
	before := k.Decisions.Of(order.Region)
	if !before.State.Away() {
		return admin.Outcome{}, fmt.Errorf("%w: %s: there is nothing to fail back", admin.ErrRefused, before)
	}
	var unfit string
	var silent []geo.Region
	k.judge.ask(func(m *states.Machine) { unfit, silent = m.Unfit(order.Stopped), m.Silent() })
	override, err := overrule(len(k.Config.Parties()), silent, order.Stopped, cmp.Or(order.Reason, "failback"))
	if err != nil {
		return admin.Outcome{}, err
	}
	if unfit != "" {
		return admin.Outcome{}, fmt.Errorf("%w: %s cannot fail back yet: %s", admin.ErrRefused, order.Region, unfit)
	}
	s := steps.New(report, order.DryRun)
	err = s.Do(ctx, "fail back from "+string(before.StandIn), 0, "", func(ctx context.Context, _ func(uint64)) error {
		_, err := o.have(ctx, order.Region, override, func(now states.Standing) (states.Standing, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errOvertaken, now)
			}
			return states.Standing{Region: order.Region, State: states.Up, StandIn: order.Region, Reason: steps.Reasoned("an operator requested the failback", order.Reason)}, nil
		})
		return err
	})
	if err == nil && !order.DryRun {
		k.judge.order(false)
	}
	if err == nil {
		err = s.Do(ctx, "open the logs to producers", 0, "", func(ctx context.Context, _ func(uint64)) error {
			all := o.written()
			return steps.Until(ctx, func() bool {
				if k.Gate.For(gate.Drained) != "" {
					return false // the gate has not seen the decision yet
				}
				return len(all) == 0 || k.Gate.Why() != "" || slices.ContainsFunc(all, func(log *logs.Log) bool {
					taking, err := takes(ctx, log)
					return err == nil && taking
				})
			})
		})
	}
	text := fmt.Sprintf("%s has failed back; gateways move its clients back once it has been healthy for %s (gateway.home_after)", order.Region, k.Now().Gateway.HomeAfter)
	if order.DryRun {
		text = fmt.Sprintf("%s would fail back from %s", order.Region, before.StandIn)
	}
	return admin.Outcome{Text: text}, err
}
