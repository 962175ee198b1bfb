//go:build slow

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

// After a power cut of the whole region, one of three brokers stays down. The others continue, and it rejoins as a
// replica when it returns.
func TestSlowBrokerStaysDownAfterPowerCut(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := cluster(t, configs.FlushAsync, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	reached(t, load, "eu-west", "us-east", 1500)
	nodes := r.Nodes("us-east")
	r.PowerCut(t, rand.New(rand.NewPCG(seed, 0)), nodes...)
	for _, name := range nodes[:2] {
		r.Launch(t, name)
	}
	for _, name := range nodes[:2] {
		r.site(t, name).awaitReady(t)
	}
	progress(t, load)
	r.Launch(t, nodes[2])
	r.site(t, nodes[2]).awaitReady(t)
	checkConverged(t, r, load)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		log, err := load.clients["us-east"].Stream(ctx, stream("us-east"))
		if err == nil && len(log.CachedInfo().Cluster.Replicas) != 2 {
			err = fmt.Errorf("wrong number of replicas: %+v", log.CachedInfo().Cluster)
		}
		return err
	})
}
