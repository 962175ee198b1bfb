//go:build slow

package chaos

import (
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

// After a reconnect, nats.js asks once for its ordered consumer. It recreates a consumer that is not found, but waits
// 30 s after any other error.
func TestSlowOrderedConsumerOfAKilledBrokerIsNotFound(t *testing.T) {
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3}})
	awaitJoined(t, r, "us-east", "eu-west")
	owner, other := connect(t, r.site(t, "us-east-1").Region), connect(t, r.site(t, "us-east-2").Region)
	var names []string
	for i := range 12 {
		cfg := jetstream.ConsumerConfig{Name: fmt.Sprintf("%022d_1", i), AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: failbackTimeout}
		names = append(names, must.Get(owner.CreateConsumer(t.Context(), Log, cfg))(t).CachedInfo().Name)
	}
	r.Kill(t, "us-east-1")
	var lookups sync.WaitGroup
	for _, name := range names {
		lookups.Go(func() {
			if _, err := other.Consumer(t.Context(), Log, name); !errors.Is(err, jetstream.ErrConsumerNotFound) {
				t.Errorf("the lookup of %s returned %v", name, err)
			}
		})
	}
	lookups.Wait()
}
