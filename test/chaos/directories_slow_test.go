//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// TestSlowNewBlockFilesSurviveAPowerCut fills several block files of a client's stream with default settings, and cuts the power on a
// file system that keeps only synced directory entries. The second round writes to a stream that was recovered.
func TestSlowNewBlockFilesSurviveAPowerCut(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
			r := StartRegions(t, Options{
				Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": brokers}, PowerCuts: true, StrictDirectories: true,
			})
			creator := connect(t, r.sites[0].Region)
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
				_, err := creator.CreateStream(ctx, jetstream.StreamConfig{Name: "OWN", Subjects: []string{"own"}, Replicas: brokers})
				return err
			})
			acked := map[uint64]string{}
			for range 2 {
				js := connect(t, r.sites[0].Region)
				for range 40 { // 10 MB; a stream's block has 8 MB, a Raft log's 4 MB
					var body strings.Builder
					for body.Len() < 250_000 { // Raft would compress a repetitive body
						fmt.Fprintf(&body, "%x", rng.Uint64())
					}
					testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
						ack, err := js.Publish(ctx, "own", []byte(body.String()))
						if err == nil {
							acked[ack.Sequence] = "own " + body.String()
						}
						return err
					})
				}
				nodes := r.Nodes("us-east")
				r.PowerCut(t, rng, nodes...)
				for _, name := range nodes {
					r.Launch(t, name)
				}
				for _, name := range nodes {
					r.site(t, name).awaitReady(t)
				}
				checkLoss(t, configs.FlushSync, missing(t, r.sites[0].Region, writtenKeys{streams: map[string]map[uint64]string{"OWN": acked}}))
			}
		})
	}
}
