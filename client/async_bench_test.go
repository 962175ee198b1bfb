package client

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/entry"
	"geomq/internal/tool/lab"
)

// BenchmarkProducerVersusNatsGo publishes the same events alternately with a Producer and with nats.go, and reports the
// median throughput of each and their ratio. GEOMQ_EVENTS may name a file of real events.
//
//	go test ./client -run '^$' -bench VersusNatsGo -benchtime 5x
//
// A Producer gives each message an idempotency key, so nats.go is measured with and without one.
func BenchmarkProducerVersusNatsGo(b *testing.B) {
	var bodies [][]byte
	for e, err := range lab.LoadEvents(os.Getenv("GEOMQ_EVENTS"), 50_000) {
		if err != nil {
			b.Fatal(err)
		}
		bodies = append(bodies, e.Body)
	}
	for _, c := range []struct {
		name       string
		goroutines int
		wait       bool // whether to wait for each acknowledgement
		key        bool // nats.go sends an idempotency key
		messages   int
	}{
		{"async/1", 1, false, true, 50_000},
		{"async/1/plain", 1, false, false, 50_000},
		{"async/100", 100, false, true, 50_000},
		{"async/100/plain", 100, false, false, 50_000},
		{"waiting/1", 1, true, true, 5000},
		{"waiting/100", 100, true, true, 20_000},
	} {
		b.Run(c.name, func(b *testing.B) {
			server := newBroker(b)
			r := server.region()
			r.origin(east.Stream(), "orders.>")
			p, err := NewProducer(b.Context(), ProducerConfig{URL: server.url()})
			if err != nil {
				b.Fatal(err)
			}
			defer p.Close()
			own := func(body []byte) error {
				return p.ProduceAsync(b.Context(), Message{Subject: "orders.x", Body: body}, nil)
			}
			theirs := func(body []byte) error {
				_, err := r.js.PublishMsgAsync(natsMessage(c.key, body), jetstream.WithStallWait(time.Minute))
				return err
			}
			if c.wait {
				own = func(body []byte) error {
					return second(p.Produce(b.Context(), Message{Subject: "orders.x", Body: body}))
				}
				theirs = func(body []byte) error { return second(r.js.PublishMsg(b.Context(), natsMessage(c.key, body))) }
			}
			round := func(publish func([]byte) error, all func() error) float64 {
				started := time.Now()
				var group sync.WaitGroup
				for part := range slices.Chunk(bodies[:c.messages], c.messages/c.goroutines) {
					group.Go(func() {
						for _, body := range part {
							if err := publish(body); err != nil {
								b.Error(err)
								return
							}
						}
					})
				}
				group.Wait()
				if err := all(); err != nil {
					b.Error(err)
				}
				return float64(c.messages) / time.Since(started).Seconds()
			}
			var geomq, natsgo []float64
			for n := range b.N {
				turns := []func(){
					func() { geomq = append(geomq, round(own, func() error { return p.Flush(b.Context()) })) },
					func() {
						natsgo = append(natsgo, round(theirs, func() error { <-r.js.PublishAsyncComplete(); return nil }))
					},
				}
				turns[n%2]()
				turns[1-n%2]()
			}
			stream, err := r.js.Stream(b.Context(), east.Stream())
			if want := uint64(2 * b.N * c.messages); err != nil || stream.CachedInfo().State.LastSeq != want {
				b.Fatal(fmt.Errorf("the log has %d messages, not %d: %w", stream.CachedInfo().State.LastSeq, want, err))
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(geomq), "geomq/s")
			b.ReportMetric(median(natsgo), "nats.go/s")
			b.ReportMetric(100*median(geomq)/median(natsgo), "%")
		})
	}
}

func natsMessage(key bool, body []byte) *nats.Msg {
	m := &nats.Msg{Subject: "orders.x", Data: body}
	if key {
		m.Header = nats.Header{entry.MessageID: {uuid.Must(uuid.NewV7()).String()}}
	}
	return m
}

func median(all []float64) float64 {
	slices.Sort(all)
	return all[len(all)/2]
}
