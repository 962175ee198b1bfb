//go:build slow

package node_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// BenchmarkVirtualStreamLatency compares a durable pull consumer on ORDERS in a deployment of three regions with one on a
// plain nats-server. Each iteration runs both sides; the results are medians. test/peers compares their throughput.
func BenchmarkVirtualStreamLatency(b *testing.B) {
	const paced, maxAdded = 500, 2 * time.Millisecond
	w := newDeployment(b, nil, "us-east", "eu-west", "ap-south")
	plain := natstest.Start(b, &server.Options{JetStream: true})
	sides := [2]jetstream.JetStream{dial(b, plain.ClientURL()), w.client("us-east")}
	for _, js := range sides {
		must.Get(js.CreateStream(b.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))(b)
	}

	var latencies [2][]time.Duration
	for run := 0; b.Loop(); run++ {
		for i := range sides {
			side := (i + run) % 2
			js := sides[side]
			cfg := jetstream.ConsumerConfig{Durable: fmt.Sprint("latency", run), FilterSubject: "orders.>", DeliverPolicy: jetstream.DeliverNewPolicy}
			c := must.Get(js.CreateConsumer(b.Context(), "ORDERS", cfg))(b)
			runtime.GC()
			latencies[side] = append(latencies[side], medianLatency(b, js, c, paced))
			must.Get(0, js.DeleteConsumer(b.Context(), "ORDERS", cfg.Durable))(b)
		}
	}
	onPlain, onVirtual := medianOf(latencies[0]), medianOf(latencies[1])
	b.ReportMetric(onPlain.Seconds()*1000, "plain-p50-ms")
	b.ReportMetric(onVirtual.Seconds()*1000, "virtual-p50-ms")
	if onVirtual-onPlain > maxAdded {
		b.Errorf("the median latency is %s instead of %s", onVirtual, onPlain)
	}
}

// medianLatency returns the time from the start of a publish until the consumer has the message.
func medianLatency(b *testing.B, js jetstream.JetStream, c jetstream.Consumer, n int) time.Duration {
	received := make(chan time.Time, n)
	defer must.Get(c.Consume(func(m jetstream.Msg) {
		received <- time.Now()
		_ = m.Ack() // a redelivery would come after the benchmark
	}))(b).Stop()
	var took []time.Duration
	for _, e := range testkit.Events(b, n) {
		time.Sleep(time.Millisecond)
		began := time.Now()
		must.Get(js.Publish(b.Context(), "orders.paced", e.Body))(b)
		took = append(took, (<-received).Sub(began))
	}
	slices.Sort(took)
	return took[n/2]
}
