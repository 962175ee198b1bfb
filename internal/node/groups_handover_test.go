package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// After a drain, the failover region already has the group assignments and the latest acknowledgements.
func TestDrainedRegionCanStopImmediately(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once}); err != nil {
		t.Fatal(err)
	}
	const n = 200
	w.publishOrders("us-east", n)
	did := &work{done: map[string][]geo.Region{}}
	c, err := w.client("us-east").Consumer(t.Context(), "ORDERS@us-east", "BILLING")
	if err != nil {
		t.Fatal(err)
	}
	batch, err := c.Fetch(n / 2)
	if err != nil {
		t.Fatal(err)
	}
	for m := range batch.Messages() {
		meta, err := m.Metadata()
		if err != nil || !acked(t.Context(), m) {
			t.Fatal("not acknowledged", err)
		}
		did.done[fmt.Sprintf("ORDERS@us-east/%d", meta.Sequence.Stream)] = []geo.Region{"us-east"}
	}
	if _, err := w.nodes["us-east"].Backend().DrainRegion(t.Context(), api.DrainRegionRequest{Region: "us-east"}, func(api.Step) {}); err != nil {
		t.Fatal(err)
	}
	w.stop("us-east")
	w.join("eu-west", "BILLING", did)
	testkit.Await(t, 20*time.Second, func(context.Context) error {
		if got := did.count(); got < n {
			return fmt.Errorf("%d of %d are done", got, n)
		}
		return nil
	})
	did.check(t, []geo.Region{"us-east"}, n, 1)
}
