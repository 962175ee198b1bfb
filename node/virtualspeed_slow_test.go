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
)

// BenchmarkVirtualStream compares a durable pull consumer on ORDERS in a deployment of three regions with one on a plain
// nats-server. Each iteration runs both sides; the results are medians.
func BenchmarkVirtualStream(b *testing.B) {
	const backlog, paced, maxAdded = 200_000, 500, 2 * time.Millisecond
	w := newDeployment(b, nil, "us-east", "eu-west", "ap-south")
	plain := need(server.NewServer(&server.Options{Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: b.TempDir()}))(b)
	plain.Start()
	defer plain.Shutdown()
	if !plain.ReadyForConnections(startTimeout) {
		b.Fatal("the plain server did not start")
	}
	sides := [2]jetstream.JetStream{dial(b, plain.ClientURL()), w.client("us-east")}
	events := testkit.Events(b, backlog)
	for _, js := range sides {
		need(js.CreateStream(b.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))(b)
		for i, e := range events {
			need(js.PublishAsync(fmt.Sprint("orders.backlog.", i%100), e.Body, jetstream.WithStallWait(startTimeout)))(b)
		}
		<-js.PublishAsyncComplete()
	}
	w.holds("eu-west", "ORDERS@us-east", backlog)
	w.holds("ap-south", "ORDERS@us-east", backlog)

	results := map[string]*[2][]float64{"consume": {}, "fetch100": {}, "latency": {}}
	for run := 0; b.Loop(); run++ {
		for i := range sides {
			side := (i + run) % 2
			for _, name := range []string{"consume", "fetch100", "latency"} {
				js, cfg := sides[side], jetstream.ConsumerConfig{Durable: fmt.Sprint(name, run), FilterSubject: "orders.>"}
				if name == "latency" {
					cfg.DeliverPolicy = jetstream.DeliverNewPolicy
				} else {
					cfg.FilterSubject = "orders.backlog.>"
				}
				c := need(js.CreateConsumer(b.Context(), "ORDERS", cfg))(b)
				runtime.GC()
				var result float64
				if name == "latency" {
					result = medianLatency(b, js, c, paced).Seconds() * 1000
				} else {
					result = consumeRate(b, c, backlog, name == "fetch100")
				}
				results[name][side] = append(results[name][side], result)
				need(0, js.DeleteConsumer(b.Context(), "ORDERS", cfg.Durable))(b)
			}
		}
	}
	median := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
	for name, sides := range results {
		plain, virtual := median(sides[0]), median(sides[1])
		if name == "latency" {
			b.ReportMetric(plain, "plain-p50-ms")
			b.ReportMetric(virtual, "virtual-p50-ms")
			if virtual-plain > maxAdded.Seconds()*1000 {
				b.Errorf("the median latency is %.2f ms instead of %.2f ms", virtual, plain)
			}
			continue
		}
		b.ReportMetric(plain, name+"-plain/s")
		b.ReportMetric(100*virtual/plain, name+"-%")
	}
}

// consumeRate returns the messages per second at which a consumer receives and acknowledges n messages, from the first one on.
func consumeRate(b *testing.B, c jetstream.Consumer, n int, fetch bool) float64 {
	need(0, need(c.Next())(b).Ack())(b)
	began, left, done := time.Now(), n-1, make(chan struct{})
	handle := func(m jetstream.Msg) {
		if err := m.Ack(); err != nil {
			b.Error(err)
		}
		if left--; left == 0 {
			close(done)
		}
	}
	if !fetch {
		defer need(c.Consume(handle))(b).Stop()
	}
	for fetch && left > 0 {
		for m := range need(c.Fetch(min(left, 100)))(b).Messages() {
			handle(m)
		}
	}
	<-done
	return float64(n-1) / time.Since(began).Seconds()
}

// medianLatency returns the time from the start of a publish until the consumer has the message.
func medianLatency(b *testing.B, js jetstream.JetStream, c jetstream.Consumer, n int) time.Duration {
	received := make(chan time.Time, n)
	defer need(c.Consume(func(m jetstream.Msg) {
		received <- time.Now()
		_ = m.Ack() // a redelivery would come after the benchmark
	}))(b).Stop()
	var took []time.Duration
	for _, e := range testkit.Events(b, n) {
		time.Sleep(time.Millisecond)
		began := time.Now()
		need(js.Publish(b.Context(), "orders.paced", e.Body))(b)
		took = append(took, (<-received).Sub(began))
	}
	slices.Sort(took)
	return took[n/2]
}
