//go:build slow

package chaos

import (
	"context"
	"crypto/rand"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// For a few seconds after a broker is killed, the creation of a consumer may fail. A client that recreates its
// ordered consumer then retries under the same name.
func TestSlowOrderedConsumerIsCreatedWhileBrokerIsDown(t *testing.T) {
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3},
		Configure: func(c *configs.Config) { c.Logs[0].Queues = 4 },
	})
	awaitJoined(t, r, "us-east", "eu-west")
	nodes := r.Nodes("us-east")
	for i, node := range nodes[:2] { // at least one of them is not the meta leader
		js := connect(t, r.site(t, nodes[i+1]).Region)
		create := func() {
			cfg := jetstream.ConsumerConfig{Name: rand.Text()[:22] + "_1", AckPolicy: jetstream.AckNonePolicy}
			testkit.Await(t, resumeTimeout, func(ctx context.Context) error {
				_, err := js.CreateOrUpdateConsumer(ctx, Log, cfg)
				return err
			})
		}
		create()
		r.Kill(t, node)
		create()
		r.Restart(t, node)
	}
}
