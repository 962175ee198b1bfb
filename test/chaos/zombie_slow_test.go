//go:build slow

package chaos

import (
	"testing"
	"time"

	"geomq/internal/testkit"
)

// A region is paused for 20 seconds and then resumed: first as a source with open sessions, then as a sink.
func TestSlowPausedRegionResumes(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{CutGossip: true})
	load := StartWorkload(t, r, 400, testkit.Seed(t))
	for _, zombie := range []string{"us-east", "eu-west"} {
		reached(t, load, "ap-south", zombie, 500)
		r.Stop(t, zombie)
		after(t, 20*time.Second)
		r.Continue(t, zombie)
		end := load.mustEnd(t, "ap-south", "us-east")
		reached(t, load, "eu-west", "us-east", end+200)
	}
	checkConverged(t, r, load)
}
