package node_test

import (
	"context"
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/internal/testkit"
)

// An idle log receives a burst at full speed. At every acknowledgement, the checkpoint must reserve offsets beyond it,
// so that a power cut cannot cause their reuse.
func TestCheckpointStaysAheadOfBurst(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	const n = 120_000
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	js := w.client("us-east")
	w.holds("us-east", "ORDERS@us-east", 0)
	const batch = 50 // only the last is acknowledged, because replies dominate the cost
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
		if next := w.nodes["us-east"].NextEpochStart(orders); next <= geo.Offset(ack.Sequence) {
			t.Fatalf("I2: offset %d is acknowledged, but offsets from %d would be reused", ack.Sequence, next)
		}
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if next := w.nodes["us-east"].NextEpochStart(orders); next < n+75_000 {
			return fmt.Errorf("the log ends at %d, but the next epoch would start at %d", n, next)
		}
		return nil
	})
}
