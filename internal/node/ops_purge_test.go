package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// A purge by subject on the log's original name covers all current and former queues, in every region and view. A purge
// by offset applies only to the queue with that name.
func TestPurgeBySubjectCoversAllQueues(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View = true }, "us-east", "eu-west")
	subjects, regions := []string{"orders.ann", "orders.bob", "orders.cid", "orders.dan"}, []geo.Region{"us-east", "eu-west"}
	js := w.client("us-east")
	publish := func() {
		t.Helper()
		for _, subject := range subjects {
			testkit.Await(t, startTimeout, func(ctx context.Context) error { _, err := js.Publish(ctx, subject, nil); return err })
		}
	}
	at, key := w.nodes["us-east"].Backend(), 0
	publish()
	for _, queues := range []int{3, 2} {
		if _, err := at.Queues(t.Context(), api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: queues, KeyToken: &key}, ignoreSteps); err != nil {
			t.Fatal(err)
		}
		publish()
	}
	w.awaitViewCount(regions, "orders.ann", 3)
	if _, err := at.Admit(t.Context(), api.AdmitRequest{Log: "ORDERS@us-east", Seconds: 1}, ignoreSteps); err == nil || !strings.Contains(err.Error(), "name one of ORDERS-0@us-east, ORDERS-1@us-east") {
		t.Errorf("admit on a former queue: %v", err)
	}

	out, err := at.Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 2}, ignoreSteps)
	if err != nil || out.Entries != 1 || !strings.Contains(out.Text, "nothing is purged from ORDERS-0@us-east, ORDERS-1@us-east, ORDERS-2@us-east") {
		t.Errorf("before an offset: %+v, %v", out, err)
	}
	w.awaitViewCount(regions, "orders.ann", 2) // the first entry had this subject
	wantOutcome(t, 2)(at.Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.ann", DryRun: true}, ignoreSteps))
	wantOutcome(t, 2)(at.Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Subject: "orders.ann"}, ignoreSteps))
	w.awaitViewCount(regions, "orders.ann", 0)
	w.awaitViewCount(regions, "orders.bob", 3)
	for _, region := range regions {
		for _, stream := range []string{"ORDERS@us-east", "ORDERS-0@us-east", "ORDERS-1@us-east", "ORDERS-2@us-east"} {
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				if got := w.count(ctx, region, stream, "orders.ann"); got != 0 {
					return fmt.Errorf("%s in %s has %d of her entries", stream, region, got)
				}
				return nil
			})
		}
	}
}

// A purge by offset must name a queue.
func TestPurgeByOffsetRequiresQueue(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues = 2 }, "us-east")
	_, err := w.nodes["us-east"].Backend().Purge(t.Context(), api.PurgeRequest{Log: "ORDERS@us-east", Before: 2}, ignoreSteps)
	if !errors.Is(err, api.ErrNotFound) || !strings.Contains(err.Error(), "name one of ORDERS-0@us-east, ORDERS-1@us-east") {
		t.Error(err)
	}
}
