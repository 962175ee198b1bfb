//go:build slow

package chaos

import (
	"context"
	"crypto/rand"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// Producers send 5,000 KB/s through a gateway over a 2,000 KB/s link. `action: slow` throttles them to the link rate
// without rejecting messages.
func TestSlowBackpressureThrottlesProducersToLinkRate(t *testing.T) {
	const limit, linkRate = 20_000, 2000 // a message has 1 KB
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		c.Logs[0].MaxUnreplicated = configs.MaxUnreplicated{Entries: limit, Regions: 1, Action: configs.ActionSlow}
	}})
	w := StartWorkload(t, r, 10, testkit.Seed(t), "eu-west")
	r.Rate(t, "us-east", "eu-west", linkRate*1000)
	c := newGatewayClient(t, r, "us-east")
	c.until(t, "us-east") // if a new gateway chose eu-west, the failback would drop the messages in flight
	var senders sync.WaitGroup
	quit := make(chan struct{})
	for range 20 {
		senders.Go(func() { c.flood(t, 250, quit) })
	}
	defer senders.Wait()
	defer close(quit)
	lag := func() (written, lag uint64) {
		testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
			copied, err := w.end(ctx, "eu-west", "us-east")
			if err == nil {
				written, err = w.end(ctx, "us-east", "us-east")
			}
			lag = written - min(copied, written)
			return err
		})
		return written, lag
	}
	maxLag, half := uint64(0), uint64(0)
	for second := range 50 {
		after(t, time.Second)
		written, lag := lag()
		t.Logf("%2d s: %d written, %d of them not in eu-west", second+1, written, lag)
		if second < 25 {
			half = written
			continue
		}
		if maxLag = max(maxLag, lag); second == 49 && written-half < 25*linkRate/2 {
			t.Errorf("in 25 s only %d were written", written-half)
		}
	}
	if maxLag > limit {
		t.Errorf("eu-west lagged by up to %d messages, want at most %d", maxLag, limit)
	}
}

// flood publishes rate incompressible messages per second sequentially. Any error fails the test.
func (c gatewayClient) flood(t *testing.T, rate int, quit <-chan struct{}) {
	for ticker := time.NewTicker(time.Second / time.Duration(rate)); ; {
		select {
		case <-quit:
			ticker.Stop()
			return
		case <-ticker.C:
		}
		body := make([]byte, 1000)
		_, _ = rand.Read(body) // it never fails
		if _, err := c.js.Publish(t.Context(), "orders.x", body, jetstream.WithRetryAttempts(0)); err != nil {
			t.Errorf("a message was refused: %v", err)
			return
		}
	}
}
