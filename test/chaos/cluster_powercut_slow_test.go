//go:build slow

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// A whole region loses power with `flush: async`. Lost messages are recovered from the other region or counted. The log
// continues in a new epoch and the regions converge.
func TestSlowClusterPowerCut(t *testing.T) {
	allMachinesLosePower(t, configs.FlushAsync)
}

func allMachinesLosePower(t *testing.T, flush configs.Flush) {
	seed := testkit.Seed(t)
	r := cluster(t, flush, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 1500)
	r.Kill(t, "eu-west") // later messages exist only in us-east
	after(t, 2*time.Second)
	nodes := r.Nodes("us-east")
	since := r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), nodes...)
	if flush == configs.FlushAsync {
		load.RecordDiskLoss("us-east", since)
	}
	nodes = append(nodes, "eu-west")
	for _, name := range nodes {
		r.Launch(t, name)
	}
	for _, name := range nodes {
		r.site(t, name).awaitReady(t)
	}
	if flush == configs.FlushAsync { // reads before recovery may have come from a single broker's disk
		load.RecordDiskLoss("us-east", since)
	}
	progress(t, load)
	account := checkConverged(t, r, load)
	if lost := account.Lost.Len(); flush == configs.FlushSync && lost > 0 {
		t.Errorf("I1: %d acknowledged messages were lost", lost)
	}
}
