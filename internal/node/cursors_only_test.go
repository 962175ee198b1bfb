package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// Links, groups, clients' consumers, buckets, sources and the merged view all read logs.
func TestNoLogHasAJetStreamConsumer(t *testing.T) {
	t.Parallel()
	regions := []geo.Region{"us-east", "eu-west"}
	skipOnEngine(t, "consumers of its own")
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].View = true }, regions...)
	ctx := t.Context()
	js := w.client("eu-west")
	kv := w.bucket("conf", "us-east", regions...)
	must.Get(kv["us-east"].PutString(ctx, "color", "red"))(t)
	w.awaitValue(kv["eu-west"], "color", "red", 1)
	must.Get(js.CreateStream(ctx, jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: orders.Stream()}}}))(t)
	must.Get(w.client("us-east").Publish(ctx, "orders.a", nil))(t)
	w.holds("eu-west", "COPY", 1)
	w.holds("eu-west", "ORDERS@all", 1)
	for i, stream := range []string{"ORDERS", orders.Stream(), "ORDERS@all"} {
		durable := must.Get(js.CreateConsumer(ctx, stream, jetstream.ConsumerConfig{Durable: fmt.Sprint("reader", i)}))(t) // on ORDERS, a group
		ordered := must.Get(js.OrderedConsumer(ctx, stream, jetstream.OrderedConsumerConfig{}))(t)
		for _, consumer := range []jetstream.Consumer{durable, ordered} {
			messages := must.Get(consumer.Messages())(t)
			defer messages.Stop()
			must.Get(messages.Next(jetstream.NextMaxWait(startTimeout)))(t)
		}
	}

	for _, region := range regions {
		running := w.nodes[region].Broker().Engine().Running()
		report := must.Get(running.Jsz(&server.JSzOptions{Accounts: true, Streams: true, Consumer: true, DirectConsumer: true}))(t)
		logs := 0
		for _, account := range report.AccountDetails {
			for _, stream := range account.Streams {
				if !strings.Contains(stream.Name, "@") {
					continue
				}
				logs++
				if n := len(stream.Consumer) + len(stream.DirectConsumer); n > 0 {
					t.Errorf("%s has %d JetStream consumers in %s", stream.Name, n, region)
				}
			}
		}
		if logs < 4 { // two parts of ORDERS, its view, and the bucket's log
			t.Errorf("%s has only %d logs", region, logs)
		}
	}
}
