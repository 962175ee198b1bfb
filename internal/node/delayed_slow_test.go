//go:build slow

package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
)

// Delayed messages are not redelivered after a restart, even without other regions and after the deduplication window.
func TestSlowDelayedMessagesAreNotRedeliveredAfterRestart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { enableDelayed(c); c.Logs[0].DedupeWindow = 100 * time.Millisecond }, "us-east")
	js := w.client("us-east")
	w.schedule(js, "first", "Deliver-After", "0s")
	for range 20_000 { // enough to make the recovery slow
		m := nats.NewMsg("later.orders.paid.42")
		m.Header.Set("Deliver-After", "0s")
		if _, err := js.PublishMsgAsync(m, jetstream.WithStallWait(startTimeout)); err != nil {
			t.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	place := w.schedule(js, "last", "Deliver-After", "0s")
	w.awaitDelivered("us-east", strings.TrimPrefix(place, "ORDERS-LATER@"), "last")
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	place = w.schedule(w.client("us-east"), "probe", "Deliver-After", "0s")
	w.awaitDelivered("us-east", strings.TrimPrefix(place, "ORDERS-LATER@"), "probe")
	for from, bodies := range w.deliveries("us-east") {
		if len(bodies) != 1 {
			t.Fatalf("%q came from %s", bodies, from)
		}
	}
}
