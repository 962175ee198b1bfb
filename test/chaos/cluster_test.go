package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// cluster is us-east with three brokers, and eu-west with one.
func cluster(t *testing.T, flush configs.Flush, powerCuts bool) *Regions {
	t.Helper()
	return StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}, PowerCuts: powerCuts,
		Configure: func(c *configs.Config) {
			if c.Region == "us-east" {
				c.Logs[0].Flush = flush
			}
		},
	})
}

// The leader of three brokers is killed repeatedly while messages are published and replicated.
func TestMastersAreKilled(t *testing.T) {
	t.Parallel()
	mastersAreKilled(t, configs.FlushAsync, 2)
}

func mastersAreKilled(t *testing.T, flush configs.Flush, kills int) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := cluster(t, flush, false)
	load := StartWorkload(t, r, 400, seed, "us-east")
	fastest := time.Hour
	for range kills {
		after(t, time.Duration(rng.Int64N(int64(time.Second))))
		master := r.Master(t, "us-east")
		r.Kill(t, master)
		killed := time.Now()
		progress(t, load)
		fastest = min(fastest, time.Since(killed))
		r.Restart(t, master)
		inSync(t, r, master) // until then, the cluster does not tolerate another failure
	}
	if fastest > 3*time.Second { // 2 to 9 s with the server's default timeouts
		t.Errorf("the fastest failover took %s", fastest)
	}
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 || account.Ledger > 0 {
		t.Errorf("I1: %d acknowledged messages were lost and %d are in a ledger", account.Lost.Len(), account.Ledger)
	}
}

// inSync waits until a broker's copies have caught up with their leaders.
func inSync(t *testing.T, r *Regions, name string) {
	t.Helper()
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		var answer struct {
			Brokers []struct {
				Node, State string
				Slave       int
				Behind      int
			}
		}
		if err := r.view(t, "us-east", &answer, "broker", "ls"); err != nil {
			return err
		}
		for _, b := range answer.Brokers {
			if b.Node == name && b.State == "up" && b.Behind == 0 && b.Slave > 0 {
				return nil
			}
		}
		return fmt.Errorf("%s is not in sync: %+v", name, answer.Brokers)
	})
}

// progress waits until another message is acknowledged.
func progress(t *testing.T, load *Workload) {
	t.Helper()
	before := load.AckCount()
	testkit.Await(t, time.Minute, func(context.Context) error {
		if n := load.AckCount(); n == before {
			return fmt.Errorf("still %d acknowledged", n)
		}
		return nil
	})
}
