//go:build slow

package node_test

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/admin/api"
	"geomq/internal/testkit/must"
)

func TestEphemeralGroupExpiresOnlyWithoutClients(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	used := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{}))(t)
	in := new(inbox)
	defer must.Get(used.Consume(in.ack))(t).Stop()
	abandoned := must.Get(js.CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{}))(t)
	fetchNow(t, abandoned) // it then outlives a group that is wrongly taken for idle
	w.awaitGroup(t, "eu-west", groupBehind(abandoned), func(g api.Group) bool { return g.Name != "" })
	for region := range w.nodes {
		w.awaitGroup(t, region, groupBehind(abandoned), func(g api.Group) bool { return g.Name == "" })
	}
	w.publishRange("eu-west", "orders.1", 1, 1)
	in.expect(t, 1)
}
