package rocketmq

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// BenchmarkAgainstNATS compares the two protocols on one node and one log, and reports the medians of alternating
// rounds.
func BenchmarkAgainstNATS(b *testing.B) {
	const rounds, count, senders = 3, 20_000, 64
	events := testkit.Events(b, count)
	d := deploy(b, lab.Options{Topology: oneRegion})
	p, js := d.producer(b), d.jetStream(b)
	rates := map[string][]float64{}

	sending := func(name string, send func(i int) error) {
		var next atomic.Int64
		var wg sync.WaitGroup
		began := time.Now()
		for range senders {
			wg.Go(func() {
				for i := next.Add(1) - 1; i < count; i = next.Add(1) - 1 {
					if err := send(int(i)); err != nil {
						b.Error(err)
						return
					}
				}
			})
		}
		wg.Wait()
		rates[name] = append(rates[name], count/time.Since(began).Seconds())
	}
	// receiving measures from the first message to the last, which excludes the creation of the group.
	receiving := func(name string, consume func(received func()) (stop func())) {
		var n atomic.Int64
		times := make(chan time.Time, 2)
		defer consume(func() {
			if i := n.Add(1); i == 1 || i == count {
				times <- time.Now()
			}
		})()
		testkit.Await(b, timeout, func(context.Context) error {
			if len(times) < 2 {
				return fmt.Errorf("%s: received %d of %d messages", name, n.Load(), count)
			}
			return nil
		})
		first, last := <-times, <-times
		rates[name] = append(rates[name], count/last.Sub(first).Seconds())
	}

	for round := range rounds {
		topic := fmt.Sprint("events", round)
		sending("nats-send", func(i int) error {
			_, err := js.Publish(b.Context(), fmt.Sprintf("rmq.nats%d.edit.%d", round, i%64), events[i].Body)
			return err
		})
		sending("rmq-send", func(i int) error {
			_, err := trySend(b.Context(), p, primitive.NewMessage(topic, events[i].Body).WithTag("edit"))
			return err
		})
		// All three consumers read the same messages.
		receiving("nats-receive", func(received func()) func() {
			c, err := js.CreateConsumer(b.Context(), "RMQ", jetstream.ConsumerConfig{Durable: topic, FilterSubject: "rmq." + topic + ".>"})
			must.NoError(b, err)
			running, err := c.Consume(func(m jetstream.Msg) {
				_ = m.Ack() // fails only if the connection is closed
				received()
			})
			must.NoError(b, err)
			return running.Stop
		})
		for _, name := range []string{"rmq-receive", "rmq-orderly"} {
			receiving(name, func(received func()) func() {
				c := d.push(b, name, topic, everything, func(context.Context, *primitive.MessageExt) consumer.ConsumeResult {
					received()
					return consumer.ConsumeSuccess
				}, consumer.WithConsumerOrder(name == "rmq-orderly"))
				return func() { must.NoError(b, c.Shutdown()) }
			})
		}
	}

	median := func(name string) float64 { return slices.Sorted(slices.Values(rates[name]))[rounds/2] }
	for name := range rates {
		b.Logf("%s: %.0f", name, rates[name])
		b.ReportMetric(median(name), name+"/s")
	}
	b.ReportMetric(100*median("rmq-send")/median("nats-send"), "send-%")
	b.ReportMetric(100*median("rmq-receive")/median("nats-receive"), "receive-%")
	b.ReportMetric(0, "ns/op")
}
