//go:build slow

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// A whole region loses power. Its replicated shards sync even with `flush: async`, so no acknowledged message is lost.
func TestSlowClusterPowerCut(t *testing.T) {
	seed := testkit.Seed(t)
	r := cluster(t, configs.FlushAsync, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 1500)
	r.Kill(t, "eu-west") // later messages exist only in us-east
	after(t, 2*time.Second)
	nodes := r.Nodes("us-east")
	r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), nodes...)
	nodes = append(nodes, "eu-west")
	for _, name := range nodes {
		r.Launch(t, name)
	}
	for _, name := range nodes {
		r.site(t, name).awaitReady(t)
	}
	progress(t, load)
	checkConverged(t, r, load)
}
