//go:build slow

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geotest"
)

// All machines of a region lose power. With `flush: async` what was lost is fetched
// back from the other region, or counted; either way the log goes on in a new epoch,
// and the regions agree.
func TestSlowAllMachinesOfARegionLosePower(t *testing.T) {
	allMachinesLosePower(t, configs.FlushAsync)
}

func allMachinesLosePower(t *testing.T, flush configs.Flush) {
	seed := geotest.Seed(t)
	r := cluster(t, flush, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 1500)
	r.Kill(t, "eu-west") // what comes now is in us-east alone
	after(t, 2*time.Second)
	nodes := r.Nodes("us-east")
	since := r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), nodes...)
	if flush == configs.FlushAsync {
		load.Harmed("us-east", since)
	}
	nodes = append(nodes, "eu-west")
	for _, name := range nodes {
		r.Launch(t, name)
	}
	for _, name := range nodes {
		r.site(t, name).awaitReady(t)
	}
	if flush == configs.FlushAsync { // what a broker showed before the log was opened may have been on its disk alone
		load.Harmed("us-east", since)
	}
	progress(t, load)
	account := settled(t, r, load)
	if lost := account.Nowhere.Len(); flush == configs.FlushSync && lost > 0 {
		t.Errorf("I1: %d acknowledged entries are nowhere", lost)
	}
}
