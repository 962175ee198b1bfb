//go:build slow

package node_test

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// A master changes the queue count under load. Its slave learns the layout only from the voters and the master, and
// continues with it.
func TestSlowSlaveInheritsQueueChanges(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	writer := w.write("orders", master)
	readers := []*reader{w.follow(master, "ORDERS"), w.follow("eu-west-1", "ORDERS")}
	change := func(at geo.Region, queues int, header string) {
		t.Helper()
		writer.more(100)
		key := 3
		op := api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: queues, KeyHeader: header}
		if header == "" {
			op.KeyToken = &key
		}
		began := time.Now()
		outcome, err := w.nodes[at].Backend().Queues(t.Context(), op, ignoreSteps)
		if err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		writer.more(100)
		t.Logf("%s; after %s, producers waited for %s", outcome.Text, took, writer.waited())
	}
	change(master, 3, "")
	change(master, 2, "Customer")
	published := writer.stop()
	for _, r := range readers {
		r.await(published)
	}
	w.holds(slave, "ORDERS-2@us-east", 2)
	w.failOverTo(slave, master)
	master = slave
	writer = w.write("orders", master)
	change(master, 1, "")
	published = append(published, writer.stop()...)
	for _, r := range []*reader{w.follow(master, "ORDERS"), w.follow("eu-west-1", "ORDERS")} {
		r.await(published)
	}
}
