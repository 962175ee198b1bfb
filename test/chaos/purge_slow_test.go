//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// A purge by subject finds the same entries with a master and a slave as with three brokers.
func TestSlowPurgeBySubjectWithSeveralBrokers(t *testing.T) {
	for _, brokers := range []int{2, 3} {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}})
			js := connect(t, r.All()[0])
			for n := range 300 {
				testkit.Await(t, time.Minute, func(ctx context.Context) error {
					_, err := js.Publish(ctx, fmt.Sprintf("orders.%d.%d", n%2, n%3), nil, jetstream.WithMsgID(fmt.Sprint(n)))
					return err
				})
			}
			runOperation(t, r, "log", "purge", stream("us-east"), "--subject", "orders.*.1")
			runOperation(t, r, "log", "purge", stream("us-east"), "--subject", "orders.0.0")
			replica := connect(t, r.site(t, "eu-west").Region)
			testkit.Await(t, time.Minute, func(ctx context.Context) error {
				s, err := replica.Stream(ctx, stream("us-east"))
				if err != nil {
					return err
				}
				if state := s.CachedInfo().State; state.LastSeq != 300 || state.Msgs != 150 {
					return fmt.Errorf("the replica has %d entries up to offset %d", state.Msgs, state.LastSeq)
				}
				return nil
			})
		})
	}
}
