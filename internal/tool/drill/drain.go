package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
)

// CheckHealth returns an error if a drill is not safe.
func CheckHealth(st *api.Status) error {
	problems := slices.Clone(st.Problems)
	for _, p := range st.Verdict.Troubles {
		if p.Grave {
			problems = append(problems, p.Text)
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("the deployment is not healthy: %s; see geomq status", strings.Join(problems, "; "))
	}
	for _, l := range st.Links {
		if l.Cause == api.LinkPaused {
			return fmt.Errorf("the replication of %s to %s is paused; first run geomq link resume %s:%[2]s", l.Stream, l.To, l.Origin)
		}
	}
	return nil
}

// SendFunc runs an operation, and passes its steps to observe.
type SendFunc func(op api.Operation, observe api.Report) error

// DrainAndFailBack keeps the region of op drained for hold, and longer while a path has not recovered.
//
// The node fails back by itself if this process dies, but it does not see the probes. It is therefore asked for the
// longest hold that may be needed, which this process ends early with a failback.
func (p *Probes) DrainAndFailBack(ctx context.Context, node *apiclient.Client, op api.DrillRequest, hold time.Duration, send SendFunc) error {
	const margin = 2 * time.Second // for the last check of the paths
	longestHold := max(hold, RecoveryTimeout+margin)
	var group sync.WaitGroup
	defer group.Wait()
	holding, cancel := context.WithCancel(ctx)
	defer cancel()

	endHold := func() {
		end := time.Now().Add(hold)
		p.awaitFailover(holding)
		if hold == longestHold || !sys.Sleep(holding, time.Until(end)) {
			return
		}
		failback := api.FailbackRequest{Region: op.Region, Reason: cmp.Or(op.Reason, "drill")}
		for {
			// A failback is refused while replication lags. If the cause persists, the node's own attempt reports it.
			// The node's operation may end before this one has reopened the logs, so that must not cancel it.
			_, err := node.Do(ctx, failback, func(api.Step) {})
			if err == nil || !sys.Sleep(holding, time.Second) {
				return
			}
		}
	}
	var once sync.Once
	drained := func(step api.Step) {
		if step.Name == api.DrillHoldStep {
			once.Do(func() { group.Go(endHold) })
		}
	}
	op.HoldSeconds = longestHold.Seconds()
	return send(op, drained)
}
