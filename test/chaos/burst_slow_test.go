//go:build slow

package chaos

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/native"
	"geomq/internal/testkit"
)

// BenchmarkBurst publishes 20,000 events in every region of `geomq dev` at once, while links replicate them, and
// reports the longest gap between acknowledgements. The nats.go publisher times out after 200 ms. Three plain servers
// without replication provide the baseline.
//
//	go test -tags slow -run - -bench Burst -benchtime 5x ./test/chaos
func BenchmarkBurst(b *testing.B) {
	b.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	var plain, regions []string
	for range 3 {
		s, err := native.OpenHub(b.TempDir())
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { s.Close() })
		if err := s.CreateOrigin(b.Context(), "ORDERS", "orders.>"); err != nil {
			b.Fatal(err)
		}
		plain = append(plain, s.URL())
	}
	d := StartDev(b, b.TempDir())
	for _, r := range d.Regions {
		regions = append(regions, r.NATS)
	}
	events := testkit.Events(b, 20_000)
	var ours, theirs []time.Duration
	for b.Loop() {
		theirs = append(theirs, bursts(b, plain, events))
		ours = append(ours, bursts(b, regions, events))
		d.Verify(b, time.Minute)
	}
	b.Logf("longest pauses: %v; of plain servers %v", ours, theirs)
	b.ReportMetric(median(ours).Seconds()*1000, "ms-pause")
	b.ReportMetric(median(theirs).Seconds()*1000, "ms-pause-plain")
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// bursts publishes at all servers at once, and returns the longest pause at one of them.
func bursts(b *testing.B, servers []string, events []testkit.Event) time.Duration {
	var group sync.WaitGroup
	pauses := make([]time.Duration, len(servers))
	for i, server := range servers {
		group.Go(func() {
			var err error
			if pauses[i], err = burst(server, events); err != nil {
				b.Errorf("%s: %v", server, err)
			}
		})
	}
	group.Wait()
	return slices.Max(pauses)
}

// burst publishes events with up to 2,000 in flight.
func burst(server string, events []testkit.Event) (longest time.Duration, err error) {
	nc, err := nats.Connect(server)
	if err != nil {
		return 0, err
	}
	defer nc.Close()
	var mu sync.Mutex
	last := time.Now()
	onAck := func(jetstream.JetStream, *nats.Msg, *jetstream.PubAck) {
		mu.Lock()
		defer mu.Unlock()
		longest, last = max(longest, time.Since(last)), time.Now()
	}
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(2000), jetstream.WithPublishAsyncAckHandler(onAck))
	if err != nil {
		return 0, err
	}
	for n, e := range events {
		if _, err := js.PublishAsync(fmt.Sprintf("orders.created.%d", n%100), e.Body, jetstream.WithStallWait(10*time.Second)); err != nil {
			return longest, fmt.Errorf("event %d: %w", n, err)
		}
	}
	<-js.PublishAsyncComplete()
	mu.Lock()
	defer mu.Unlock()
	return longest, nil
}
