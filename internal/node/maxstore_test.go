package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// fill publishes until the region stores about the given number of bytes.
func (w *deployment) fill(js jetstream.JetStream, bytes uint64) (last uint64) {
	w.t.Helper()
	body := make([]byte, 60<<10)
	for {
		stored, err := w.nodes["us-east"].Broker().Stored()
		if err != nil {
			w.t.Fatal(err)
		}
		if stored >= bytes {
			return last
		}
		ack, err := js.Publish(w.t.Context(), "orders.x", body)
		if err != nil {
			w.t.Fatal(err)
		}
		last = ack.Sequence
	}
}

// As the store approaches broker.max_store, replication pauses first. Then publishes are rejected.
// The messages name the setting, and both resume once space is freed.
func TestMaxStoreLimit(t *testing.T) {
	t.Parallel()
	const limit = 16 << 20
	w := newDeployment(t, func(c *configs.Config) {
		if c.Region == "us-east" {
			c.Broker.MaxStore = limit
		}
	}, "us-east", "eu-west")
	js := w.client("us-east")
	w.fill(js, limit*91/100)
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes["us-east"].Links() {
			if l.Origin == "eu-west" && !l.Control() && l.State == api.LinkWaiting && strings.Contains(l.Reason, "broker.max_store (16MiB)") {
				return nil
			}
		}
		return fmt.Errorf("%+v", w.nodes["us-east"].Links())
	})
	last := w.fill(js, limit*96/100)
	last = max(last, w.awaitRejected(js))
	testkit.Await(t, startTimeout, func(context.Context) error {
		l := w.log("us-east")
		if l.State != api.LogFenced || !strings.Contains(l.Fenced, "raise broker.max_store") || l.Last != geo.Offset(last) {
			return fmt.Errorf("the log is %s (%s) and ends at %d, not %d", l.State, l.Fenced, l.Last, last)
		}
		return nil
	})

	held, err := w.nodes["us-east"].Broker().Lookup(t.Context(), orders)
	if err == nil {
		err = held.Trim(t.Context(), geo.Offset(last/2))
	}
	if err != nil {
		t.Fatal(err)
	}
	if next := w.awaitAccepted(js); next != last+1 {
		t.Errorf("the log continues at %d after %d", next, last)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		for _, l := range w.nodes["us-east"].Links() {
			if !streaming(l) {
				return fmt.Errorf("%+v", l)
			}
		}
		return nil
	})
}
