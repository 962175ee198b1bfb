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
	err = s.Do(ctx, "have the work of "+string(order.From)+" given to "+string(order.To), 0, "", func(ctx context.Context, _ func(uint64)) error {
		decided, err = o.have(ctx, order.From, override, func(now states.Standing) (states.Standing, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errOvertaken, now)
			}
			return states.Standing{Region: order.From, State: states.Down, StandIn: order.To, Forced: order.Force || now.Forced, Stopped: order.Stopped && override != nil, Reason: steps.Reasoned("it was given up by order", order.Reason)}, nil
		})
		return err
	})
	text := fmt.Sprintf("%s stands in for %s since %s", order.To, order.From, decided.Since.Format(time.TimeOnly))
	if order.DryRun {
		text = fmt.Sprintf("%s would stand in for %s", order.To, order.From)
	}
	if order.Force {
		text += fmt.Sprintf("; messages in flight may be processed twice, %[1]s may still deliver delayed messages that are dropped while it is unreachable, and the work stays there until geomq failback %[1]s", order.From)
	}
	return admin.Outcome{Text: text}, err
}

// mayTakeOver says why this region can't stand in for another one, and whom to do
// without where a person has said that they are stopped.
func (o *Orders) mayTakeOver(now states.Standing, order admin.FailoverOrder) (*vote.Override, error) {
	k := o.keeper
	var silent []geo.Region
	var serves bool
	k.judge.ask(func(m *states.Machine) { silent, serves = m.Silent(), m.Serves(order.To) })
	switch {
	case now.StandIn == order.To && (now.Forced || !order.Force):
		return nil, fmt.Errorf("%w: %s", admin.ErrRefused, now)
	case now.StandIn == order.From && !slices.Contains(silent, order.From) && !order.Force:
		return nil, fmt.Errorf("%w: %s answers, so nothing has to be given up: geomq region drain %s hands its work over without loss; if it cannot, add --force", admin.ErrRefused, order.From, order.From)
	case !serves:
		return nil, fmt.Errorf("%w: %s does not serve itself: %s", admin.ErrRefused, order.To, k.Decisions.Of(order.To))
	}
	answers := !slices.Contains(silent, order.From)
	if order.Force && answers {
		silent = append(silent, order.From) // it may be unable to vote
	}
	// The operator need not declare a region stopped that is known to be running: it learns of the decision.
	running := len(silent) == 1 && silent[0] == order.From && (answers || now.Impairment != "")
	return overrule(len(k.Config.Parties()), silent, order.Stopped || running, cmp.Or(order.Reason, "failover"))
}

// overrule is a person's word for silent voters where the others are no majority, or nil.
// Of two voters, too, the other one may run and do the same work.
func overrule(voters int, silent []geo.Region, stopped bool, reason string) (*vote.Override, error) {
	switch {
	case voters-len(silent) > voters/2:
		return nil, nil
	case !stopped:
		return nil, fmt.Errorf("%w: %d of %d voters answer, which is no majority: if those that don't (%s) are stopped for sure, say --stopped", admin.ErrRefused, voters-len(silent), voters, geo.Names(silent))
	}
	override := &vote.Override{By: "an order", Reason: reason, Stopped: true}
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
		return admin.Outcome{}, fmt.Errorf("%w: %s: there is nothing to take back", admin.ErrRefused, before)
	}
	var unfit string
	var silent []geo.Region
	k.judge.ask(func(m *states.Machine) { unfit, silent = m.Unfit(order.Stopped), m.Silent() })
	override, err := overrule(len(k.Config.Parties()), silent, order.Stopped, cmp.Or(order.Reason, "failback"))
	if err != nil {
		return admin.Outcome{}, err
	}
	if unfit != "" {
		return admin.Outcome{}, fmt.Errorf("%w: %s can't take its work back yet: %s", admin.ErrRefused, order.Region, unfit)
	}
	s := steps.New(report, order.DryRun)
	err = s.Do(ctx, "take the work back from "+string(before.StandIn), 0, "", func(ctx context.Context, _ func(uint64)) error {
		_, err := o.have(ctx, order.Region, override, func(now states.Standing) (states.Standing, error) {
			if now.Term != before.Term {
				return now, fmt.Errorf("%w: %s", errOvertaken, now)
			}
			return states.Standing{Region: order.Region, State: states.Up, StandIn: order.Region, Reason: steps.Reasoned("it was ordered home", order.Reason)}, nil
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
					return false // it hears of the decision in a moment
				}
				return len(all) == 0 || k.Gate.Why() != "" || slices.ContainsFunc(all, func(log *logs.Log) bool {
					taking, err := takes(ctx, log)
					return err == nil && taking
				})
			})
		})
	}
	text := fmt.Sprintf("%s does its own work again; gateways take clients home once it has been well for %s (gateway.home_after)", order.Region, k.Now().Gateway.HomeAfter)
	if order.DryRun {
		text = fmt.Sprintf("%s would take its work back from %s", order.Region, before.StandIn)
	}
	return admin.Outcome{Text: text}, err
}
