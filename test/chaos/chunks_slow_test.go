//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// The newest chunks of a replica are only in its WAL when the power fails.
func TestSlowReplicatedChunksSurvivePowerCuts(t *testing.T) {
	const origin, replica, backlog = "us-east", "eu-west", 60_000
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			seed := rand.Uint64()
			t.Logf("seed %d", seed)
			random := rand.New(rand.NewPCG(seed, 0))
			r := StartRegions(t, Options{Regions: []string{origin, replica}, Brokers: map[string]int{replica: brokers}, PowerCuts: true})
			source := r.site(t, origin)
			js := connect(t, source.Region)
			events := testkit.Events(t, backlog)
			geomq := func(args ...string) error {
				if out, code := testkit.Run(t, append(args, "--admin", source.Admin)...); code != 0 {
					return fmt.Errorf("geomq %s exited with code %d:\n%s", args[0], code, out)
				}
				return nil
			}

			r.PowerCut(t, random, r.Nodes(replica)...)
			for round := range 2 {
				for n, e := range events {
					must.Get(js.PublishAsync(fmt.Sprintf("orders.created.%d.%d", round, n%20_000), e.Body, jetstream.WithStallWait(time.Minute)))(t)
				}
				<-js.PublishAsyncComplete()
				must.NoError(t, geomq("log", "purge", stream(origin), "--subject", fmt.Sprintf("orders.created.%d.19999", round), "--yes"))
				for _, node := range r.Nodes(replica) {
					r.Launch(t, node)
				}
				r.AwaitLink(t, time.Minute, replica, origin, "stored chunks", func(l api.Link) bool { return l.Chunks > 0 })
				r.PowerCut(t, random, r.Nodes(replica)...)
			}

			for _, node := range r.Nodes(replica) {
				r.Launch(t, node)
			}
			r.AwaitLink(t, time.Minute, replica, origin, "all entries", func(l api.Link) bool { return l.Applied == 2*backlog })
			testkit.Await(t, time.Minute, func(context.Context) error { return geomq("verify", stream(origin), "--brokers") })
		})
	}
}
