//go:build slow

package chaos

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/internal/testkit"
)

// TestSlowNewBlockFilesSurviveAPowerCut fills several block files of a log with flush: sync, and cuts the power on a
// file system that keeps only synced directory entries. The second round writes to streams that were recovered.
func TestSlowNewBlockFilesSurviveAPowerCut(t *testing.T) {
	for mode, brokers := range map[configs.Mode]int{configs.ModeSingle: 1, configs.ModeSync: 3} {
		t.Run(string(mode), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
			r := StartRegions(t, Options{
				Regions: []string{"us-east"}, Brokers: map[string]int{"us-east": brokers}, PowerCuts: true, StrictDirectories: true,
				Configure: func(c *configs.Config) { c.Logs[0].Mode, c.Logs[0].Flush = mode, configs.FlushSync },
			})
			acked := map[uint64]string{}
			for range 2 {
				js := connect(t, r.sites[0].Region)
				for range 40 { // 10 MB; a stream's block has 8 MB, a Raft log's 4 MB
					var body strings.Builder
					for body.Len() < 250_000 { // Raft would compress a repetitive body
						fmt.Fprintf(&body, "%x", rng.Uint64())
					}
					ack, err := js.Publish(t.Context(), "orders.created.1", []byte(body.String()))
					if err != nil {
						t.Fatal(err)
					}
					acked[ack.Sequence] = "orders.created.1 " + body.String()
				}
				nodes := r.Nodes("us-east")
				r.PowerCut(t, rng, nodes...)
				for _, name := range nodes {
					r.Launch(t, name)
				}
				for _, name := range nodes {
					r.site(t, name).awaitReady(t)
				}
				checkLoss(t, configs.FlushSync, missing(t, r.sites[0].Region, writtenKeys{streams: map[string]map[uint64]string{stream("us-east"): acked}}))
			}
		})
	}
}
