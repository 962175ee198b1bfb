package node_test

import (
	"context"
	"fmt"
	"os"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// us-east goes from one queue to two and back, loses its disk, and restarts configured with three. It recovers the
// queue layouts of both regions from the other region.
func TestQueueLayoutSurvivesDiskLoss(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for _, queues := range []int{2, 1} {
		if _, err := w.nodes["us-east"].Backend().Queues(t.Context(), api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: queues}, ignoreSteps); err != nil {
			t.Fatal(err)
		}
		w.publish(w.client("us-east"), 10)
	}
	last := w.publish(w.client("eu-west"), 10)
	ack, err := w.client("us-east").Publish(t.Context(), "orders.x", nil)
	if err != nil {
		t.Fatal(err)
	}
	w.holds("eu-west", ack.Stream, ack.Sequence)
	w.awaitQueueLabels(map[string]string{"ORDERS@us-east": api.SoleQueue, "ORDERS-0@us-east": "0", "ORDERS-1@us-east": "1", "ORDERS@eu-west": "0"})

	w.stop("us-east")
	if err := os.RemoveAll(w.cfgs["us-east"].Data); err != nil {
		t.Fatal(err)
	}
	w.cfgs["us-east"].Logs[0].Queues = 3
	w.start("us-east")
	w.await("us-east")
	w.holds("us-east", "ORDERS@eu-west", last)
	js := w.client("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if ack, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0)); err != nil || ack.Stream != "ORDERS@us-east" {
			return fmt.Errorf("%+v, %w", ack, err)
		}
		for _, l := range w.nodes["us-east"].Backend().Local().Logs {
			if l.Origin == "us-east" && !l.Control() && (l.State == api.LogClosed) == (l.Stream == "ORDERS@us-east") {
				return fmt.Errorf("%s is %s: %s", l.Stream, l.State, l.Problem)
			}
		}
		return nil
	})
}

// awaitQueueLabels waits until eu-west shows the queues with these labels, and links for those of us-east.
func (w *deployment) awaitQueueLabels(want map[string]string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		got, links := map[string]string{}, map[string]string{}
		s := w.nodes["eu-west"].Backend().Local()
		for _, l := range s.Logs {
			got[l.Stream] = l.Queue
		}
		for _, l := range s.Links {
			links[l.Stream] = l.Queue
		}
		for stream, label := range want {
			if got[stream] != label || links[stream] != label && stream != "ORDERS@eu-west" {
				return fmt.Errorf("logs are %v, links %v", got, links)
			}
		}
		return nil
	})
}

// The queues of a retired log do not reopen, so a change of their layout must not wait for that.
func TestQueueChangeOfARetiredLogCompletes(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Queues = 3 }, "us-east")
	backend := w.nodes["us-east"].Backend()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RequestTimeout)
	defer cancel()
	retire := api.RetireRequest{Log: "ORDERS", Region: "us-east"}
	if _, err := backend.RetireLog(ctx, retire, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	if _, err := backend.Queues(ctx, api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: 2}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	if w.tryPublish("us-east") == nil {
		t.Error("the retired log accepts a message")
	}
	retire.Undo = true
	if _, err := backend.RetireLog(t.Context(), retire, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	w.awaitAccepted(w.client("us-east"))
}
