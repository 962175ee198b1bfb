package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/base/sys"
)

const (
	// MaxDrillHold is the longest that a drill keeps a region drained.
	MaxDrillHold = time.Hour
	// DrillHoldStep is the name of the step during which a drill keeps its region drained.
	DrillHoldStep = "stay drained"
	// drillPollInterval is how often a drill checks whether its region has failed back early.
	drillPollInterval = 100 * time.Millisecond
	// drillFailbackTimeout is how long a drill tries to fail back.
	drillFailbackTimeout = 5 * time.Minute
)

// DrillRequest drains Region, waits, and fails back. It runs in Region, and fails back even if it is cancelled or its
// client dies. A FailbackRequest ends the wait early.
type DrillRequest struct {
	Region      geo.Region `json:"region"`
	HoldSeconds float64    `json:"hold_seconds"`
	Reason      string     `json:"reason,omitempty"`
	DryRun      bool       `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (DrillRequest) Verb() string { return "drill" }

// Dry implements Operation.
func (r DrillRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r DrillRequest) In() (geo.Region, error) {
	if r.HoldSeconds < 0 || r.HoldSeconds > MaxDrillHold.Seconds() {
		return "", fmt.Errorf("%w: a drill must keep a region drained for between 0s and %s", ErrBadRequest, MaxDrillHold)
	}
	return r.Region, checkRegion(r.Region)
}

func (s *Server) drill(operator Operator, ctx context.Context, op DrillRequest, report Report) (Outcome, error) {
	// It must not end an operator's drain, or leave the deployment with a second region unavailable.
	for _, r := range s.cfg.Backend.Regions() {
		if state := cmp.Or(r.Standing.State, states.Up); r.Configured && state != states.Up {
			return Outcome{}, fmt.Errorf("%w: %s is %s; a drill needs all regions up, see geomq region ls", ErrRefused, r.Name, state)
		}
	}
	reason, hold := cmp.Or(op.Reason, "drill"), time.Duration(op.HoldSeconds*float64(time.Second))
	outcome, err := operator.DrainRegion(ctx, DrainRegionRequest{Region: op.Region, Reason: reason, DryRun: op.DryRun}, report)
	if op.DryRun {
		outcome.Text += fmt.Sprintf(", and fail back after %s", hold)
		return outcome, err
	}
	if err != nil { // a drain that fails or is cancelled reopens the logs
		return Outcome{}, err
	}
	step := Step{Name: DrillHoldStep, State: StepRunning}
	report(step)
	isUp := func() bool {
		return slices.ContainsFunc(s.cfg.Backend.Regions(), func(r Region) bool { return r.Name == op.Region && r.Standing.State == states.Up })
	}
	holding, endHold := context.WithTimeout(ctx, hold)
	defer endHold()
	for sys.Sleep(holding, drillPollInterval) && !isUp() {
	}
	step.State = StepDone
	report(step)

	back, cancel := context.WithTimeout(context.WithoutCancel(ctx), drillFailbackTimeout)
	defer cancel()
	for {
		_, err = operator.Failback(back, FailbackRequest{Region: op.Region, Reason: reason}, report)
		failedBackEarly := errors.Is(err, ErrRefused) && isUp()
		if err == nil || failedBackEarly {
			return Outcome{Text: fmt.Sprintf("%s was drained, and has failed back", op.Region)}, ctx.Err()
		}
		if errors.Is(err, ErrElsewhere) || !sys.Sleep(back, time.Second) {
			// The error is not wrapped, because a refusal would mean that nothing was changed.
			return Outcome{}, fmt.Errorf("%s is still drained: %v; run geomq failback %[1]s", op.Region, err)
		}
	}
}
