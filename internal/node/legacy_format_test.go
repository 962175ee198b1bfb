package node_test

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/testkit"
)

// While a client that predates the plain replica format is connected to eu-west, entries there keep the headers that it
// expects.
func TestOldClientKeepsLegacyReplicaFormat(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	older, err := testkit.Connect(w.nodes["eu-west"].NATS(), nats.Name("geomq group BILLING"))
	if err != nil {
		t.Fatal(err)
	}
	defer older.Close()
	w.publishOrders("us-east", 10)
	for region, plain := range map[geo.Region]bool{"eu-west": false, "ap-south": true} {
		js := w.client(region)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			stream, err := js.Stream(ctx, orders.Stream())
			if err != nil {
				return err
			}
			m, err := stream.GetMsg(ctx, 10)
			if err == nil && (m.Header.Get("Geomq-Offset") != "") != plain {
				t.Errorf("%s stores %v", region, m.Header)
			}
			return err
		})
	}
}
