package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	pollInterval = 500 * time.Millisecond
	// lossGrace is how long Confirm lets a loss disappear. Right after a drain, transactions stay open until
	// another region has taken over.
	lossGrace = 15 * time.Second
)

// damage is the name in --accept-loss for Operation.Damage.
const damage = "damage"

// Registry consults all features of a node on behalf of operations.
type Registry struct {
	Features []Feature
	Events   logs.Recorder
}

// finding is a consequence for a named feature.
type finding struct {
	Consequence
	feature string
}

func (f finding) String() string {
	if f.Remedy == "" {
		return f.feature + ": " + f.Text
	}
	return fmt.Sprintf("%s: %s (%s)", f.feature, f.Text, f.Remedy)
}

func (r *Registry) assess(ctx context.Context, op Operation) (all []finding) {
	if op.Damage != "" {
		all = append(all, finding{Consequence{Severity: Loss, Text: op.Damage}, damage})
	}
	for _, f := range r.Features {
		found, err := f.Assess(ctx, op)
		if err != nil {
			found = append(found, Consequence{Severity: Loss, Text: "the effect is unknown: " + err.Error()})
		}
		for _, c := range found {
			all = append(all, finding{c, f.Name()})
		}
	}
	return all
}

func only(all []finding, severity Severity) []finding {
	return slices.DeleteFunc(slices.Clone(all), func(f finding) bool { return f.Severity != severity })
}

func join(all []finding) string {
	texts := make([]string, len(all))
	for i, f := range all {
		texts[i] = f.String()
	}
	return strings.Join(texts, "; ")
}

func (op Operation) accepted() []string {
	return strings.FieldsFunc(op.AcceptLoss, func(r rune) bool { return r == ',' || r == ' ' })
}

// refusal returns an error that lists all losses if op does not accept one of them.
func refusal(op Operation, all []finding) error {
	losses := only(all, Loss)
	var names []string
	for _, f := range losses {
		names = append(names, f.feature)
	}
	if !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(op.accepted(), name) }) {
		return nil
	}
	return fmt.Errorf("%w: it would cause losses. %s. To proceed anyway, add --accept-loss %s", api.ErrRefused, join(losses), strings.Join(slices.Compact(names), ","))
}

// Check returns an error wrapping api.ErrRefused if op would lose something that it does not accept, or
// api.ErrBadRequest if it names an unknown feature.
func (r *Registry) Check(ctx context.Context, op Operation) error {
	var names []string
	for _, f := range r.Features {
		names = append(names, f.Name())
	}
	if op.Kind == LogDelete { // also if a repair has just made it unnecessary
		names = append(names, damage)
	}
	for _, name := range op.accepted() {
		if !slices.Contains(names, name) {
			return fmt.Errorf("%w: --accept-loss takes %s, not %q", api.ErrBadRequest, strings.Join(names, ", "), name)
		}
	}
	return refusal(op, r.assess(ctx, op))
}

// Confirm follows Check. It waits for pending work, refuses losses that have appeared since, lists the consequences
// as steps and records the accepted losses as events. In a dry run it only lists.
func (r *Registry) Confirm(ctx context.Context, s Steps, op Operation) error {
	all := r.assess(ctx, op)
	if !s.Dry && (len(only(all, Pending)) > 0 || refusal(op, all) != nil) {
		err := s.Do(ctx, waitStep, 0, "", func(ctx context.Context, _ func(uint64)) (err error) {
			all, err = r.wait(ctx, s, op)
			return err
		})
		if err != nil {
			return err
		}
	}
	list(s, all)
	if s.Dry {
		return nil
	}
	for i, f := range only(all, Loss) {
		select {
		case <-r.Events.Record(control.Record{
			Kind: control.LossAccepted, Key: fmt.Sprintf("%s/%d/%d", control.LossAccepted, time.Now().UnixNano(), i),
			Text: fmt.Sprintf("%s with --accept-loss %s: %s", op, f.feature, f.Text),
		}):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// Approve is Check and Confirm for an operation that changes nothing between them.
func (r *Registry) Approve(ctx context.Context, s Steps, op Operation) error {
	if err := r.Check(ctx, op); err != nil {
		return err
	}
	return r.Confirm(ctx, s, op)
}

const waitStep = "wait for work in progress"

// wait returns the first assessment without pending work and without losses that op does not accept.
func (r *Registry) wait(ctx context.Context, s Steps, op Operation) ([]finding, error) {
	deadline := time.Now().Add(lossGrace)
	for sys.Sleep(ctx, pollInterval) {
		all := r.assess(ctx, op)
		waiting := only(all, Pending)
		switch err := refusal(op, all); {
		case err == nil && len(waiting) == 0:
			return all, nil
		case err == nil:
			deadline = time.Now().Add(lossGrace)
		case time.Now().After(deadline):
			return nil, err
		default:
			waiting = append(waiting, only(all, Loss)...)
		}
		s.Report(api.Step{Name: waitStep, State: api.StepRunning, Note: join(waiting)})
	}
	return nil, context.Cause(ctx)
}

// Describe lists the consequences of op as steps.
func (r *Registry) Describe(ctx context.Context, s Steps, op Operation) {
	list(s, r.assess(ctx, op))
}

// DescribeRecovery lists as steps how features rebuild the state that they derive from log.
func (r *Registry) DescribeRecovery(s Steps, log *logs.Log) {
	var all []finding
	for _, f := range r.Features {
		if text := f.Recovery(log); text != "" {
			all = append(all, finding{Consequence{Text: text}, f.Name()})
		}
	}
	list(s, all)
}

// Warning describes what op loses or interrupts, or returns "". It is for changes that cannot be refused.
func (r *Registry) Warning(ctx context.Context, op Operation) string {
	all := r.assess(ctx, op)
	return join(append(only(all, Loss), only(all, Pending)...))
}

func list(s Steps, all []finding) {
	seen := map[string]int{}
	for _, f := range all {
		step := api.Step{Name: "effect on " + f.feature, State: api.StepDone, Note: f.Text, Feature: f.feature}
		if f.Severity == Pending {
			step.Name = "wait for " + f.feature
		}
		seen[step.Name]++
		if seen[step.Name] > 1 { // step names are unique
			step.Name += fmt.Sprintf(" (%d)", seen[step.Name])
		}
		if s.Dry {
			step.State = api.StepPlanned
			if f.Remedy != "" {
				step.Note += " (" + f.Remedy + ")"
			}
		}
		s.Report(step)
	}
}

// HandOver calls HandOver of every feature.
func (r *Registry) HandOver(ctx context.Context) (err error) {
	for _, f := range r.Features {
		err = errors.Join(err, f.HandOver(ctx))
	}
	return err
}
