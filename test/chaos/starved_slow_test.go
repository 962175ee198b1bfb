//go:build slow

package chaos

import (
	"context"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// The brokers share a machine that runs them for a tenth of the time.
func TestSlowStarvedClusterKeepsItsLeaders(t *testing.T) {
	const paused, running = 2250 * time.Millisecond, 250 * time.Millisecond
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": 3}})
	js := connect(t, r.sites[0].Region)
	var last time.Time
	elections := -1
	for range 8 {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		r.Master(t, "us-east")
		if since := must.Get(js.Stream(ctx, stream("us-east")))(t).CachedInfo().Cluster.LeaderSince; since == nil || !since.Equal(last) {
			if elections++; since != nil {
				last = *since
			}
		}
		time.Sleep(running)
		for _, node := range r.Nodes("us-east") {
			r.Stop(t, node)
		}
		time.Sleep(paused)
		for _, node := range r.Nodes("us-east") {
			r.Continue(t, node)
		}
	}
	if elections > 2 { // balancing may transfer the leadership every 10 s
		t.Errorf("%d elections in 7 pauses", elections)
	}
}
