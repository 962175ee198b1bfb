package apiserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

const (
	// drillPollInterval is how often a drill checks whether its region has failed back early.
	drillPollInterval = 100 * time.Millisecond
	// drillFailbackTimeout is how long a drill tries to fail back.
	drillFailbackTimeout = 5 * time.Minute
)

// drill drains a region, waits, and fails back.
type drill struct {
	server   *Server
	drain    api.OperationHandler[api.DrainRegionRequest]
	failback api.OperationHandler[api.FailbackRequest]
}

func newDrill(s *Server) drill {
	return drill{
		server:   s,
		drain:    api.Lookup[api.OperationHandler[api.DrainRegionRequest]](s.cfg.Handlers),
		failback: api.Lookup[api.OperationHandler[api.FailbackRequest]](s.cfg.Handlers),
	}
}

func (d drill) run(ctx context.Context, op api.DrillRequest, report api.Report) (api.Outcome, error) {
	// It must not end an operator's drain, or leave the deployment with a second region unavailable.
	for _, r := range d.server.cfg.Backend.Regions() {
		if state := cmp.Or(r.Standing.State, states.Up); r.Configured && state != states.Up {
			return api.Outcome{}, fmt.Errorf("%w: %s is %s; a drill needs all regions up, see geomq region ls", api.ErrRefused, r.Name, state)
		}
	}
	reason, hold := cmp.Or(op.Reason, "drill"), time.Duration(op.HoldSeconds*float64(time.Second))
	outcome, err := d.drain(ctx, api.DrainRegionRequest{Region: op.Region, Reason: reason, DryRun: op.DryRun}, report)
	if op.DryRun {
		outcome.Text += fmt.Sprintf(", and fail back after %s", hold)
		return outcome, err
	}
	if err != nil { // a drain that fails or is cancelled reopens the logs
		return api.Outcome{}, err
	}
	step := api.Step{Name: api.DrillHoldStep, State: api.StepRunning}
	report(step)
	isUp := func() bool {
		return slices.ContainsFunc(d.server.cfg.Backend.Regions(), func(r api.Region) bool { return r.Name == op.Region && r.Standing.State == states.Up })
	}
	holding, endHold := context.WithTimeout(ctx, hold)
	defer endHold()
	for sys.Sleep(holding, drillPollInterval) && !isUp() {
	}
	step.State = api.StepDone
	report(step)

	back, cancel := context.WithTimeout(context.WithoutCancel(ctx), drillFailbackTimeout)
	defer cancel()
	for {
		err = d.failBackAtLeader(back, api.FailbackRequest{Region: op.Region, Reason: reason}, report)
		failedBackEarly := errors.Is(err, api.ErrRefused) && isUp()
		if err == nil || failedBackEarly {
			return api.Outcome{Text: fmt.Sprintf("%s was drained, and has failed back", op.Region)}, ctx.Err()
		}
		if !sys.Sleep(back, time.Second) {
			// The error is not wrapped, because a refusal would mean that nothing was changed.
			return api.Outcome{}, fmt.Errorf("%s is still drained: %v; run geomq failback %[1]s", op.Region, err)
		}
	}
}

// failBackAtLeader runs a drill's failback. If the leadership of the control log has moved during the hold, this node declines.
// The request then goes to another node of the region, which forwards it to the leader.
func (d drill) failBackAtLeader(ctx context.Context, op api.FailbackRequest, report api.Report) error {
	_, err := d.failback(ctx, op, report)
	for _, n := range d.server.nodesOf(op.Region) {
		if !notAccepted(err) {
			break
		}
		peer, addressErr := d.server.peers.client(n)
		if addressErr != nil {
			continue
		}
		_, err = peer.Do(ctx, op, report)
	}
	return err
}
