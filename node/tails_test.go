package node_test

import (
	"context"
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/geotest"
)

// TestABurstDoesNotOutrunItsNote has a log at rest take entries as fast as they
// come. Whenever one is acknowledged, the offsets that are promised not to be
// given again if the power goes must reach beyond it.
func TestABurstDoesNotOutrunItsNote(t *testing.T) {
	t.Parallel()
	w := newWorld(t, nil, "us-east")
	const n = 120_000
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	js := w.client("us-east")
	w.holds("us-east", "ORDERS@us-east", 0)
	const batch = 50 // of which only the last is answered: answers cost most
	for range n / batch {
		for range batch - 1 {
			if err := js.Conn().Publish("orders.created", []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		ack, err := js.Publish(t.Context(), "orders.created", []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		if promised := w.nodes["us-east"].Promised(orders); promised <= geo.Offset(ack.Sequence) {
			t.Fatalf("I2: offset %d is acknowledged, those from %d on would be given again", ack.Sequence, promised)
		}
	}
	geotest.Await(t, startPatience, func(context.Context) error {
		if promised := w.nodes["us-east"].Promised(orders); promised < n+75_000 {
			return fmt.Errorf("the log ends at %d, and what is promised at %d", n, promised)
		}
		return nil
	})
}
