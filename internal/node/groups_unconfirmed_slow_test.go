//go:build slow

package node_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// A region that is cut off cannot learn that its groups have failed over. It only sees their members leave.
func TestSlowUnconfirmedMessageBlocksOnlyGroupsWithMembers(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withConfirm, "us-east", "eu-west")
	producer := w.client("us-east")
	w.publishConfirmed(producer, "first", "eu-west")
	members := map[string]jetstream.JetStream{}
	for _, name := range []string{"leaves", "stays"} {
		members[name] = w.client("us-east")
		consumer, err := members[name].CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: name})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := consumer.Consume(func(m jetstream.Msg) { _ = m.Ack() }); err != nil {
			t.Fatal(err)
		}
	}
	w.stop("eu-west")
	if err := producer.Conn().Publish("orders.created", nil); err != nil { // without a reply subject, it is not refused
		t.Fatal(err)
	}
	awaitStuck := func(want ...string) {
		t.Helper()
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			groups, err := w.nodes["us-east"].Backend().Groups(ctx)
			if err != nil {
				return err
			}
			var stuck []string
			for _, g := range groups {
				if slices.ContainsFunc(g.Parts, func(p api.GroupPart) bool { return p.Stuck != "" }) {
					stuck = append(stuck, g.Name)
				}
			}
			slices.Sort(stuck)
			if !slices.Equal(stuck, want) {
				return fmt.Errorf("the stuck groups are %v, want %v", stuck, want)
			}
			return nil
		})
	}
	awaitStuck("leaves", "stays")
	members["leaves"].Conn().Close()
	awaitStuck("stays")
}
