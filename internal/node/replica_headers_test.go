package node_test

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/internal/testkit"
)

// The headers of a replica do not depend on the names of the connected clients.
func TestReplicaEntriesHaveTheirOffset(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	reader, err := testkit.Connect(w.nodes["eu-west"].NATS(), nats.Name("geomq subscriber"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	w.publishOrders("us-east", 10)
	js := w.client("eu-west")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		stream, err := js.Stream(ctx, orders.Stream())
		if err != nil {
			return err
		}
		m, err := stream.GetMsg(ctx, 10)
		if err == nil && m.Header.Get("Geomq-Offset") != "10" {
			t.Errorf("the entry has the headers %v", m.Header)
		}
		return err
	})
}
