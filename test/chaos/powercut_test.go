package chaos

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// After a power cut, a replica is truncated or has stale files, and catches up again.
func TestPowerCutOfAReplica(t *testing.T) {
	t.Parallel()
	const cuts = 2
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, PowerCuts: true})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, seed, "us-east")
	for range cuts {
		after(t, time.Second+time.Duration(rng.Int64N(int64(2*time.Second))))
		r.PowerCut(t, rng, "eu-west")
		r.Restart(t, "eu-west")
	}
	checkConverged(t, r, load)
	work.check(t) // us-east had no outage
}

// after lets the workload run for d.
func after(t testing.TB, d time.Duration) {
	t.Helper()
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

// checkConverged stops the workload, waits until all replicas have caught up, runs the checker and returns its account.
func checkConverged(t *testing.T, r *Regions, load *Workload) LossSummary {
	t.Helper()
	load.Finish(t, convergeTimeout)
	var ends map[string]uint64
	testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
		if ends, err = load.Ends(ctx); err == nil {
			err = load.Reached(ctx, ends)
		}
		return err
	})
	verified(t, r)
	load.AllowReportedLoss(t, r)
	account, err := load.Evaluate(t.Context(), r.ledgers(t))
	if err != nil {
		t.Error(err)
	}
	t.Logf("%d acknowledged, of which %d are in a ledger and %d are lost", account.Acked, account.Ledger, account.Lost.Len())
	return account
}
