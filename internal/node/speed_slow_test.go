//go:build slow

package node_test

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// BenchmarkReplicationLatency measures the time from an event's ack at the origin until a
// plain NATS client in another region has it, at 1,000 events/s.
func BenchmarkReplicationLatency(b *testing.B) {
	const n, bound = 5000, 20 * time.Millisecond
	w := newDeployment(b, nil, "us-east", "eu-west", "ap-south")
	events := testkit.Events(b, n)
	js := w.client("us-east")
	if _, err := js.Publish(b.Context(), "orders.created.0", []byte("first")); err != nil {
		b.Fatal(err)
	}
	w.holds("eu-west", "ORDERS@us-east", 1)
	arrived := make([]time.Time, n)
	done := make(chan error, 1)
	consumer, err := w.client("eu-west").OrderedConsumer(b.Context(), "ORDERS@us-east", jetstream.OrderedConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 2})
	if err != nil {
		b.Fatal(err)
	}
	messages, err := consumer.Messages()
	if err != nil {
		b.Fatal(err)
	}
	defer messages.Stop()
	go func() {
		for i := range n {
			if _, err := messages.Next(); err != nil {
				done <- err
				return
			}
			arrived[i] = time.Now()
		}
		done <- nil
	}()
	acked := make([]time.Time, n)
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for i, e := range events {
		<-ticker.C
		if _, err := js.Publish(b.Context(), fmt.Sprintf("orders.created.%d", i%100), e.Body); err != nil {
			b.Fatal(err)
		}
		acked[i] = time.Now()
	}
	if err := <-done; err != nil {
		b.Fatal(err)
	}
	took := make([]time.Duration, n)
	for i := range took {
		took[i] = arrived[i].Sub(acked[i])
	}
	slices.Sort(took)
	b.ReportMetric(took[n/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(took[n*99/100].Seconds()*1000, "p99-ms")
	if took[n*99/100] > bound {
		b.Errorf("p99 is %s, more than %s", took[n*99/100], bound)
	}
}

// TestSlowCatchUp bounds the bytes on the wire per event when a replica catches up with zstd. The default would send stored
// chunks, because the path has room.
func TestSlowCatchUp(t *testing.T) {
	const bound = 80.0 // for real and for generated events
	if perEvent, _ := catchUp(t, func(c *configs.Config) { c.Link.AlwaysZstd = true }); perEvent > bound {
		t.Errorf("%.1f bytes on the wire per event, want at most %.0f", perEvent, bound)
	}
}

// BenchmarkCatchUp measures how fast a replica catches up, including the start of its node.
func BenchmarkCatchUp(b *testing.B) {
	perEvent, rate := catchUp(b, nil)
	b.ReportMetric(perEvent, "wire-B/event")
	b.ReportMetric(rate, "events/s")
}

// catchUp publishes 200,000 events while a region is down, restarts it, and waits for its replica.
func catchUp(t testing.TB, adjust func(*configs.Config)) (bytesPerEvent, eventsPerSecond float64) {
	const n = 200_000
	w := newDeployment(t, adjust, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@eu-west", 0)
	w.stop("eu-west")
	js := w.client("us-east")
	var size int
	for i, e := range testkit.Events(t, n) {
		size += len(e.Body)
		if _, err := js.PublishAsync("orders.created."+fmt.Sprint(i%500), e.Body); err != nil {
			t.Fatal(err)
		}
		if i%2000 == 0 {
			<-js.PublishAsyncComplete()
		}
	}
	<-js.PublishAsyncComplete()
	began := time.Now() // include the startup, since the link starts before the node is ready
	w.start("eu-west")
	w.await("eu-west")
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	testkit.Await(t, time.Minute, func(context.Context) error {
		if l := w.linkOf("eu-west", orders); l.Applied < n {
			if l.CreditUsed > l.Credit {
				t.Errorf("%d bytes in flight, more than the credit of %d", l.CreditUsed, l.Credit)
			}
			return fmt.Errorf("%s at %d of %d, %s %s %s", l.Log, l.Applied, l.Head, l.State, l.Cause, l.Reason)
		}
		return nil
	})
	took := time.Since(began)
	l := w.linkOf("eu-west", orders)
	perEntry := float64(l.WireBytes) / float64(n)
	t.Logf("%d events of %d bytes: %.1f bytes on the wire each, %.0f/s, %d frames", n, size/n, perEntry, n/took.Seconds(), l.Frames)
	return perEntry, n / took.Seconds()
}

// awaitAllStreaming waits until all links are streaming.
func (w *deployment) awaitAllStreaming() {
	testkit.Await(w.t, 2*time.Minute, func(context.Context) error {
		for region, n := range w.nodes {
			for _, l := range n.Links() {
				if !streaming(l) {
					return fmt.Errorf("%s into %s: %+v", l.Log, region, l)
				}
			}
		}
		return nil
	})
}

func processCPUTime(t testing.TB) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkIdleLink measures what one more idle link costs: the same regions with
// 1 and with 41 logs.
func BenchmarkIdleLink(b *testing.B) {
	const bound, more = 0.1, 40 // per cent of a core; logs, and links in each of two directions
	idle := func(logs int) float64 {
		w := newDeployment(b, func(c *configs.Config) {
			c.Link.Heartbeat = time.Second
			c.Logs = nil
			for i := range logs {
				c.Logs = append(c.Logs, configs.Log{Name: geo.LogName(fmt.Sprintf("LOG%dX", i)), Topics: []geo.Topic{geo.Topic(fmt.Sprintf("log%d.>", i))}})
			}
		}, "us-east", "eu-west")
		for i := range logs {
			w.holds("us-east", fmt.Sprintf("LOG%dX@eu-west", i), 0)
			w.holds("eu-west", fmt.Sprintf("LOG%dX@us-east", i), 0)
		}
		defer w.stop("us-east")
		defer w.stop("eu-west")
		w.awaitAllStreaming() // opening a session costs far more than keeping it
		const d = 8 * time.Second
		before := processCPUTime(b)
		<-time.After(d)
		return 100 * (processCPUTime(b) - before).Seconds() / d.Seconds()
	}
	few, many := idle(1), idle(1+more)
	perLink := (many - few) / (2 * more)
	b.ReportMetric(few, "%core/2-regions")
	b.ReportMetric(perLink, "%core/link")
	if perLink > bound {
		b.Errorf("an idle link uses %.3f %% of a core, more than %.1f %%", perLink, bound)
	}
}

// BenchmarkIdleMemory measures what a process holds with 200 idle links in it: two
// regions with 100 logs each.
func BenchmarkIdleMemory(b *testing.B) {
	const logs, bound = 100, 300 << 20
	w := newDeployment(b, func(c *configs.Config) {
		c.Link.Heartbeat = time.Second
		c.Logs = nil
		for i := range logs {
			c.Logs = append(c.Logs, configs.Log{Name: geo.LogName(fmt.Sprintf("LOG%dX", i)), Topics: []geo.Topic{geo.Topic(fmt.Sprintf("log%d.>", i))}})
		}
	}, "us-east", "eu-west")
	testkit.Await(b, 5*time.Minute, func(context.Context) error {
		for region, n := range w.nodes {
			for _, l := range n.Links() {
				if l.State != api.LinkStreaming {
					return fmt.Errorf("in %s %s is %s: %s", region, l.Log, l.State, l.Reason)
				}
			}
		}
		return nil
	})
	defer debug.SetGCPercent(debug.SetGCPercent(50)) // geomq's setting while idle
	<-time.After(time.Minute)
	held, heap := resident(b)
	b.ReportMetric(float64(held>>20), "resident-MiB")
	b.ReportMetric(float64(heap>>20), "heap-MiB")
	if held > bound {
		b.Errorf("%d MB, more than %d", held>>20, bound>>20)
	}
}

// resident returns the process's resident set size and heap size in bytes.
func resident(t testing.TB) (all, objects uint64) {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Skip("no /proc: ", err)
	}
	var size uint64
	if _, err := fmt.Sscan(string(text), &size, &all); err != nil {
		t.Fatal(err)
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return all * uint64(os.Getpagesize()), m.HeapAlloc
}
