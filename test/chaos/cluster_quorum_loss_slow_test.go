//go:build slow

package chaos

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// Two of three brokers lose power while the third lags behind. No acknowledged message is lost.
func TestSlowTwoOfThreeBrokersLosePower(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := cluster(t, configs.FlushAsync, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 500)
	master, connectedURL := r.Master(t, "us-east"), load.clients["us-east"].Conn().ConnectedUrl()
	lost := r.Nodes("us-east")
	at := slices.IndexFunc(lost, func(name string) bool { return name != master && r.site(t, name).NATS != connectedURL })
	lagging := lost[at]
	lost = slices.Delete(lost, at, at+1)
	r.Stop(t, lagging)
	end := load.mustEnd(t, "eu-west", "us-east")
	reached(t, load, "eu-west", "us-east", end+2000)
	r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), lost...)
	r.Continue(t, lagging)
	after(t, time.Second)
	for _, name := range lost {
		r.Launch(t, name)
	}
	for _, name := range lost {
		r.site(t, name).awaitReady(t)
	}
	progress(t, load)
	checkConverged(t, r, load)
}
