package rocketmq_test

import (
	"context"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client/clienttest"
	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/testkit/must"
)

// A member stops when its last client moves to another listener. A message that the broker sent to its closed inbox would
// wait for the ack wait.
func TestCancelledPullReceivesMessagesInFlight(t *testing.T) {
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east"},
		Groups:  []clienttest.Group{{Name: "billing", Topic: "orders.>", AckWait: time.Hour}},
	})
	nc := must.Get(nats.Connect(d.URL()))(t)
	defer nc.Close()
	js := must.Get(jetstream.New(nc))(t)

	received := 0
	pull := func(timeout time.Duration, wanted int) {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		must.NoError(t, rocketmq.Pull(ctx, nc, "ORDERS", "billing", func(_ uint64, reply string) {
			must.NoError(t, nc.Publish(reply, nil))
			received++
			if received == wanted {
				cancel()
			}
		}))
	}
	for published := 1; published <= 500; published++ {
		must.Get(js.Publish(t.Context(), "orders.created", nil))(t)
		pull(time.Duration(published%100)*20*time.Microsecond, published)
		for deadline := time.Now().Add(20 * time.Second); received < published; {
			if time.Now().After(deadline) {
				t.Fatalf("message %d was not received", published)
			}
			pull(time.Second, published)
		}
	}
}
