//go:build slow

package chaos

import (
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/testkit"
)

// A killed region fails over and fails back. Then a region is partitioned from the others while its clients still reach
// it. The majority declares it down, it declares no region down, both sides accept messages, and the logs converge
// after the heal.
func TestSlowFailoverAfterKillAndPartition(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = 2 * time.Second }})
	load := StartWorkload(t, r, 100, testkit.Seed(t))
	all := []string{"us-east", "eu-west", "ap-south"}
	awaitJoined(t, r, all...)
	r.Kill(t, "us-east")
	t.Logf("us-east was killed, and declared down after %v", r.AwaitFailover(t, 30*time.Second, "us-east", "eu-west", "eu-west", "ap-south"))
	r.Launch(t, "us-east")
	t.Logf("us-east was restarted, and failed back after %v", r.AwaitFailover(t, time.Minute, "us-east", "us-east", all...))

	r.Cut(t, "ap-south", "us-east", CutBlackHole)
	r.Cut(t, "ap-south", "eu-west", CutBlackHole)
	t.Logf("ap-south was partitioned, and declared down after %v", r.AwaitFailover(t, 30*time.Second, "ap-south", "us-east", "us-east", "eu-west"))
	end := load.mustEnd(t, "ap-south", "ap-south")
	reached(t, load, "ap-south", "ap-south", end+100)
	for _, other := range all[:2] {
		if s, err := r.RegionStatus(t.Context(), "ap-south", other); err != nil || s.State != states.Suspect || string(s.StandIn) != other {
			t.Errorf("alone, ap-south reports: %s, %v", s, err)
		}
	}
	r.Heal(t, "ap-south", "us-east")
	r.Heal(t, "ap-south", "eu-west")
	t.Logf("the partition healed, and ap-south failed back after %v", r.AwaitFailover(t, time.Minute, "ap-south", "ap-south", all...))
	checkConverged(t, r, load)
}
