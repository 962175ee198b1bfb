//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
)

// threeRegions starts three regions with a producer in each and a group, and waits until all have joined.
func threeRegions(t *testing.T, configure func(*configs.Config)) (*Regions, *Workload, *groupWorkload, []string) {
	t.Helper()
	r := StartRegions(t, Options{Configure: configure})
	all := []string{"us-east", "eu-west", "ap-south"}
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 100, testkit.Seed(t))
	awaitJoined(t, r, all...)
	return r, load, work, all
}

// failBack retries a region's failback until it succeeds.
func (r *Regions) failBack(t *testing.T, region string, all ...string) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(context.Context) error {
		if out, code := testkit.Run(t, "failback", region, "--yes", "--admin", r.admin(region)); code != 0 {
			return fmt.Errorf("failback exits with %d:\n%s", code, out)
		}
		return nil
	})
	r.AwaitFailover(t, 30*time.Second, region, region, all...)
}

// awaitState waits until region at reports one of the states for region about.
func (r *Regions) awaitState(t *testing.T, at, about string, want ...states.State) {
	t.Helper()
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		s, err := r.RegionStatus(ctx, at, about)
		for _, state := range want {
			if err == nil && s.State == state {
				t.Logf("%s reports: %s", at, s)
				return nil
			}
		}
		return fmt.Errorf("%s reports: %s, %v, not %v", at, s, err, want)
	})
}

// manualFailover leaves failover and failback to the operator.
func manualFailover(c *configs.Config) {
	c.Failover.Takeover, c.Failover.Failback = configs.TakeoverManual, configs.FailbackManual
}

// One operator drains a region while another declares it down. If it is unreachable, the majority's decision wins and
// the drain fails. If it is reachable, the failover is refused and the drain completes. All regions agree afterwards.
func TestSlowConcurrentDrainAndFailover(t *testing.T) {
	t.Parallel()
	r, load, work, all := threeRegions(t, manualFailover)
	startDrain := func() *testkit.Process {
		return testkit.Start(t, "region", "drain", "us-east", "--yes", "--admin", r.admin("us-east"))
	}
	startFailover := func() *testkit.Process {
		return testkit.Start(t, "failover", "--from", "us-east", "--yes", "--admin", r.admin("eu-west"))
	}
	wantExit := func(p *testkit.Process, code int) {
		t.Helper()
		p.Wait(t, time.Minute)
		t.Logf("exit code %d: %s", p.ExitCode(), p.Output())
		if p.ExitCode() != code {
			t.Errorf("exit code %d, want %d", p.ExitCode(), code)
		}
	}
	apart := outageNow() // members in us-east and eu-west both keep consuming
	r.isolate(t, "us-east")
	drain := startDrain() // must start before us-east notices its isolation and refuses
	r.awaitState(t, "eu-west", "us-east", states.Suspect)
	wantExit(startFailover(), 0)
	r.awaitState(t, "ap-south", "us-east", states.Down)
	r.rejoin(t, "us-east")
	apart.to = time.Now().Add(ackLossWindow)
	wantExit(drain, 1)
	r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", all...)
	r.failBack(t, "us-east", all...)

	drain, failover := startDrain(), startFailover()
	wantExit(failover, 5)
	wantExit(drain, 0)
	r.awaitState(t, "ap-south", "us-east", states.Drained)
	r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", all...)
	r.failBack(t, "us-east", all...)
	checkConverged(t, r, load)
	work.check(t, apart)
}

// The failover region fails too. The last of three regions has no majority and declares nothing down. Decisions resume
// when either of the others returns.
func TestSlowFailoverRegionFails(t *testing.T) {
	t.Parallel()
	r, load, work, all := threeRegions(t, fastFailback)
	first := outageNow()
	r.Kill(t, "us-east")
	r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", "eu-west", "ap-south")
	second := outageNow()
	r.Kill(t, "eu-west")
	r.awaitState(t, "ap-south", "eu-west", states.Suspect)
	r.awaitState(t, "ap-south", "us-east", states.Down)
	r.Launch(t, "us-east")
	r.AwaitFailover(t, 30*time.Second, "eu-west", "ap-south", "us-east", "ap-south")
	r.AwaitFailover(t, 30*time.Second, "us-east", "us-east", "us-east", "ap-south")
	r.Launch(t, "eu-west")
	for _, about := range all {
		r.AwaitFailover(t, 30*time.Second, about, about, all...)
	}
	checkConverged(t, r, load)
	work.check(t, first, second)
}

// A returning region dies during its failback. Whatever was decided by then, it fails over again, and the next failback
// succeeds.
func TestSlowRegionDiesDuringFailback(t *testing.T) {
	t.Parallel()
	r, load, work, all := threeRegions(t, func(c *configs.Config) { c.Failover.Failback = configs.FailbackManual })
	first := outageNow()
	r.Kill(t, "us-east")
	r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", "eu-west", "ap-south")
	r.Launch(t, "us-east")
	r.awaitState(t, "eu-west", "us-east", states.Returning)
	client, err := apiclient.NewClient(r.admin("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var second outage
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		died := false
		_, err := client.Do(ctx, api.FailbackRequest{Region: "us-east"}, func(api.Step) {
			if !died { // a step of less than 100 ms is reported only as done
				died, second = true, outageNow()
				r.Kill(t, "us-east")
			}
		})
		if died {
			t.Logf("the operation returned: %v", err)
			return nil
		}
		return fmt.Errorf("the failback has not begun: %w", err)
	})
	r.awaitState(t, "ap-south", "us-east", states.Down)
	r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", "eu-west", "ap-south")
	r.Launch(t, "us-east")
	// If the first failback was decided but not yet replicated, the others learn of it now.
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
		_, err := client.Do(ctx, api.FailbackRequest{Region: "us-east"}, func(api.Step) {})
		if errors.Is(err, api.ErrRefused) && strings.Contains(err.Error(), "is up: an operator requested the failback") {
			return nil
		}
		return err
	})
	r.AwaitFailover(t, 30*time.Second, "us-east", "us-east", all...)
	checkConverged(t, r, load)
	work.check(t, first, second)
}
