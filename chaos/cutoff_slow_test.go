//go:build slow

package chaos

import (
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/geotest"
)

// A region is killed, and stood in for; it comes home. Then one is cut off from all
// others while its clients still reach it: the others give it up, it gives up nobody,
// both sides take entries, and all logs are equal after the heal.
func TestSlowALostRegionAndOneThatIsCutOff(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = 2 * time.Second }})
	load := StartWorkload(t, r, 100, geotest.Seed(t))
	all := []string{"us-east", "eu-west", "ap-south"}
	joined(t, r, all...)
	r.Kill(t, "us-east")
	t.Logf("us-east was killed, and given up after %v", r.AwaitStanding(t, 30*time.Second, "us-east", "eu-west", "eu-west", "ap-south"))
	r.Launch(t, "us-east")
	t.Logf("it was started, and home after %v", r.AwaitStanding(t, time.Minute, "us-east", "us-east", all...))

	r.Cut(t, "ap-south", "us-east", CutBlackHole)
	r.Cut(t, "ap-south", "eu-west", CutBlackHole)
	t.Logf("ap-south was cut off, and given up after %v", r.AwaitStanding(t, 30*time.Second, "ap-south", "us-east", "us-east", "eu-west"))
	end, err := load.end(t.Context(), "ap-south", "ap-south")
	if err != nil {
		t.Fatal(err)
	}
	reached(t, load, "ap-south", "ap-south", end+100)
	for _, other := range all[:2] {
		if s, err := r.Standing(t.Context(), "ap-south", other); err != nil || s.State != states.Suspect || string(s.StandIn) != other {
			t.Errorf("alone, ap-south says: %s, %v", s, err)
		}
	}
	r.Heal(t, "ap-south", "us-east")
	r.Heal(t, "ap-south", "eu-west")
	t.Logf("the path healed, and ap-south was home after %v", r.AwaitStanding(t, time.Minute, "ap-south", "ap-south", all...))
	settled(t, r, load)
}
