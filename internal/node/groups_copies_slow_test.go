//go:build slow

package node_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestSlowCopyRuleInEveryKindOfRegion(t *testing.T) {
	t.Parallel()
	forEachRegionKind(t, nil, checkCopyRule)
}

// With multi-master, the other copy is usually stored at another broker.
func TestSlowBacklogOfCopiesInACluster(t *testing.T) {
	t.Parallel()
	for _, mode := range []configs.Mode{configs.ModeSync, configs.ModeMultiMaster} {
		t.Run(string(mode), func(t *testing.T) {
			w, brokers := newCluster(t, func(c *configs.Config) {
				c.Logs[0].Queues = 3
				if c.Region == "us-east" {
					c.Logs[0].Mode = mode
				}
			})
			checkBacklogOfCopies(t, w, brokers[0], "eu-west")
		})
	}
}

// One member works through a backlog that has every message twice. It asks for the next one just after its
// acknowledgement, long before a position is reported.
func checkBacklogOfCopies(t *testing.T, w *deployment, at, remote geo.Region) {
	const messages = 60
	c := newCopyTest(w, at, remote, "backlog")
	c.create()
	member := must.Get(c.east.Consumer(t.Context(), "ORDERS", "backlog"))(t)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, _ = member.Next(jetstream.FetchMaxWait(time.Second)) // it attracts the parts of all origins
		for _, p := range must.Get(w.nodes[at].Backend().Groups(ctx))(t)[0].Parts {
			if p.Region != "us-east" {
				return fmt.Errorf("%s is assigned to %s", p.Log, p.Region)
			}
		}
		return nil
	})
	must.Get(c.east.PauseConsumer(t.Context(), "ORDERS", "backlog", time.Now().Add(time.Hour)))(t)
	c.put(c.west, numbers(1, messages)...)
	c.put(c.east, numbers(1, messages)...)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		info, err := member.Info(ctx)
		if err == nil && info.NumPending != 2*messages {
			return fmt.Errorf("the backlog has %d messages", info.NumPending)
		}
		return err
	})
	must.Get(c.east.ResumeConsumer(t.Context(), "ORDERS", "backlog"))(t)
	seen := map[string]bool{}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		var skipped uint64
		for _, p := range must.Get(w.nodes[at].Backend().Groups(ctx))(t)[0].Parts {
			skipped += p.Repeats
		}
		for skipped < messages {
			m, err := member.Next(jetstream.FetchMaxWait(time.Second))
			if err != nil {
				break
			}
			if seen[string(m.Data())] {
				t.Fatalf("message %s is delivered after its copy was acknowledged", m.Data())
			}
			seen[string(m.Data())] = true
			must.Get(0, m.DoubleAck(t.Context()))(t)
		}
		if len(seen) != messages || skipped != messages {
			return fmt.Errorf("%d messages are processed, and %d skipped", len(seen), skipped)
		}
		return nil
	})
}

// BenchmarkGroupWithIDs compares a group's rate on two backlogs that differ only in the name of a header. Each round has a new
// deployment, so the time includes building the index.
func BenchmarkGroupWithIDs(b *testing.B) {
	events := testkit.Events(b, 100_000) // for each origin
	headers := [2]string{"Nats-Msg-No", "Nats-Msg-Id"}
	for _, origins := range [][]geo.Region{threeRegions[:1], threeRegions} {
		b.Run(fmt.Sprint("origins=", len(origins)), func(b *testing.B) {
			var rates [2][]float64
			for round := 0; b.Loop(); round++ {
				for i := range headers {
					side := (i + round) % 2
					rates[side] = append(rates[side], backlogRate(b, origins, headers[side], events))
				}
			}
			b.Logf("without IDs %.0f, with IDs %.0f", rates[0], rates[1])
			b.ReportMetric(medianOf(rates[0]), "without/s")
			b.ReportMetric(medianOf(rates[1]), "with/s")
		})
	}
}

func medianOf[T cmp.Ordered](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// backlogRate publishes the events in each origin, and returns the rate at which a member in us-east consumes those of its region.
func backlogRate(b *testing.B, origins []geo.Region, header string, events []testkit.Event) float64 {
	w := newDeployment(b, nil, threeRegions...)
	defer w.stopAll()
	for _, origin := range origins {
		js := w.client(origin)
		for batch := range slices.Chunk(events, 2000) {
			for _, e := range batch {
				must.Get(js.PublishMsgAsync(&nats.Msg{Subject: "orders.created", Header: nats.Header{header: {rand.Text()}}, Data: e.Body}))(b)
			}
			<-js.PublishAsyncComplete()
		}
		for _, region := range threeRegions {
			w.holds(region, "ORDERS@"+string(origin), uint64(len(events)))
		}
	}
	c := must.Get(w.client("us-east").CreateConsumer(b.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"}))(b)
	runtime.GC()
	began := time.Now()
	messages := must.Get(c.Messages())(b)
	defer messages.Stop()
	for range events {
		must.Get(0, must.Get(messages.Next(jetstream.NextMaxWait(time.Minute)))(b).Ack())(b)
	}
	return float64(len(events)) / time.Since(began).Seconds()
}

// BenchmarkGroupOnConfirmedLog measures the time from a publish to its delivery in the same region, on loopback.
func BenchmarkGroupOnConfirmedLog(b *testing.B) {
	sides := map[string]*deployment{"plain": newDeployment(b, nil, threeRegions...), "confirmed": newDeployment(b, withConfirm, threeRegions...)}
	latencies := map[string][]time.Duration{}
	for round := 0; b.Loop(); round++ {
		for name, w := range sides {
			js := w.client("us-east")
			cfg := jetstream.ConsumerConfig{Durable: fmt.Sprint("latency", round), DeliverPolicy: jetstream.DeliverNewPolicy}
			latencies[name] = append(latencies[name], medianLatency(b, js, must.Get(js.CreateConsumer(b.Context(), "ORDERS", cfg))(b), 500))
		}
	}
	for name, all := range latencies {
		b.ReportMetric(medianOf(all).Seconds()*1000, name+"-p50-ms")
	}
}
