//go:build slow

package node_test

import (
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// BenchmarkOrderedLatency measures what recording the order adds to the time from a publish until an ordered consumer
// has the event. It alternates between a log with two origins, and a log with one, which needs no order.
func BenchmarkOrderedLatency(b *testing.B) {
	twoLogs := func(c *configs.Config) {
		c.Logs = []configs.Log{
			{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}},
			{Name: "LOCAL", Topics: []geo.Topic{"local.>"}, Regions: []geo.Region{"us-east"}},
		}
	}
	b.Run("one broker", func(b *testing.B) {
		compareOrderedLatency(b, newDeployment(b, twoLogs, "us-east", "eu-west"), "us-east")
	})
	b.Run("three brokers", func(b *testing.B) {
		w, brokers := newCluster(b, twoLogs)
		for _, broker := range brokers {
			compareOrderedLatency(b, w, broker)
		}
	})
}

func compareOrderedLatency(b *testing.B, w *deployment, node geo.Region) {
	w.publishRange(node, "orders.a", 1, 1)
	w.openOrder(node)
	js := w.client(node)
	logs := []struct {
		name, subject string
		messages      jetstream.MessagesContext
		took          []time.Duration
	}{{name: "LOCAL", subject: "local.a"}, {name: "ORDERS", subject: "orders.a"}}
	for i := range logs {
		c := must.Get(js.OrderedConsumer(b.Context(), logs[i].name, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy}))(b)
		logs[i].messages = must.Get(c.Messages())(b)
		defer logs[i].messages.Stop()
	}
	for _, e := range testkit.Events(b, 1000) {
		for i := range logs {
			log := &logs[i]
			time.Sleep(2 * time.Millisecond)
			sent := time.Now()
			must.Get(js.PublishAsync(log.subject, e.Body))(b)
			m := must.Get(log.messages.Next())(b)
			log.took = append(log.took, time.Since(sent))
			if numbered := must.Get(m.Metadata())(b).Sequence.Stream >= sequence.Base; numbered != (log.name == "ORDERS") {
				b.Fatalf("a message of %s has the reply subject %s", log.name, m.Reply())
			}
		}
	}
	for _, log := range logs {
		slices.Sort(log.took)
		b.ReportMetric(log.took[len(log.took)/2].Seconds()*1000, string(node)+"-"+log.name+"-p50-ms")
	}
}
