package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/log/pause"
	"geomq/broker/store/publish"
	"geomq/geo"
	"geomq/geo/entry"
)

// benchEntries returns entries of 436 bytes on average, including headers.
func benchEntries(n int) []entry.Entry {
	entries := makeEntries(1, geo.Offset(n))
	body := make([]byte, 800)
	for i := range body {
		body[i] = byte('a' + i*7%23)
	}
	for i := range entries {
		entries[i].Body = body[:80+(i*131)%640]
	}
	return entries
}

func BenchmarkAppend(b *testing.B) {
	l := openReplica(b, openBroker(b, testConfig(b, "eu-west")), 1)
	entries := benchEntries(b.N)
	a, err := l.Appender(deadline(b), logstore.AppenderConfig{})
	if err != nil {
		b.Fatal(err)
	}
	defer a.Close()
	b.ResetTimer()
	b.ReportAllocs()
	for len(entries) > 0 {
		n := min(500, len(entries))
		if err := a.Append(deadline(b), entries[:n]); err != nil {
			b.Fatal(err)
		}
		entries = entries[n:]
	}
	if err := a.Settle(deadline(b)); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "entries/s")
}

func BenchmarkRead(b *testing.B) {
	for _, role := range []logdef.Role{logdef.Origin, logdef.Replica} {
		b.Run(string(role), func(b *testing.B) {
			l := openReplica(b, openBroker(b, testConfig(b, "eu-west")), 1)
			appendAll(b, l, logstore.AppenderConfig{}, benchEntries(b.N))
			read := *l
			read.role = role // an origin's entries need no decoding
			r, err := read.Read(deadline(b), 1, 16<<20)
			if err != nil {
				b.Fatal(err)
			}
			defer r.Close()
			b.ResetTimer()
			b.ReportAllocs()
			for got := 0; got < b.N; {
				entries, err := r.Next(deadline(b))
				if err != nil {
					b.Fatal(err)
				}
				got += len(entries)
			}
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "entries/s")
		})
	}
}

// publishers set up a log in several ways: never blocked, blocked and admitted, with four queues by subject, and with
// four queues by header.
var publishers = map[string]func(testing.TB, *Broker){
	"never shut": func(t testing.TB, b *Broker) { openOrigin(t, b) },
	"admitted": func(t testing.TB, b *Broker) {
		openOrigin(t, b)
		if err := b.Block([]geo.Topic{"orders.>"}); err != nil {
			t.Fatal(err)
		}
		b.gate.Admit([]geo.Topic{"orders.>"})
	},
	"four queues":           func(t testing.TB, b *Broker) { spreadOrders(t, b) },
	"four queues by header": func(t testing.TB, b *Broker) { openByCustomer(t, b) },
}

func benchMessages() []*nats.Msg {
	all := make([]*nats.Msg, 1000)
	for i := range all {
		all[i] = nats.NewMsg(fmt.Sprintf("orders.created.%d", i))
		all[i].Header.Set("Customer", fmt.Sprint(i))
		all[i].Data = make([]byte, 400)
	}
	return all
}

// BenchmarkPublish keeps thousands of messages in flight.
func BenchmarkPublish(b *testing.B) {
	for name, open := range publishers {
		b.Run(name, func(b *testing.B) {
			benchmarkPublish(b, testConfig(b, "us-east"), open)
		})
	}
	b.Run("pause guard", func(b *testing.B) {
		cfg := testConfig(b, "us-east")
		guard := pause.NewGuard(pause.Config{}) // whether it runs makes no difference to a publish
		cfg.Confirmer = func(id geo.CommitLog) publish.Confirmer { return guard.Protect(id, nil) }
		benchmarkPublish(b, cfg, publishers["never shut"])
	})
}

func benchmarkPublish(b *testing.B, cfg Config, open func(testing.TB, *Broker)) {
	broker := openBroker(b, cfg)
	open(b, broker)
	js, messages := publisher(b, broker), benchMessages()
	b.ResetTimer()
	publishTimed(b, js, messages, b.N)
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "entries/s")
}

func publisher(b *testing.B, broker *Broker) nats.JetStreamContext {
	js, err := connect(b, broker).JetStream(nats.PublishAsyncMaxPending(4000))
	if err != nil {
		b.Fatal(err)
	}
	return js
}

func publishTimed(b *testing.B, js nats.JetStreamContext, messages []*nats.Msg, n int) (took time.Duration) {
	began := time.Now()
	for i := range n {
		m := *messages[i%len(messages)] // publishing sets its reply subject
		if _, err := js.PublishMsgAsync(&m, nats.StallWait(time.Minute)); err != nil {
			b.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	return time.Since(began)
}

// BenchmarkPublishOne waits for each ack.
func BenchmarkPublishOne(b *testing.B) {
	for name, open := range publishers {
		b.Run(name, func(b *testing.B) {
			broker := openBroker(b, testConfig(b, "us-east"))
			open(b, broker)
			c, messages := connect(b, broker), benchMessages()
			took := make([]time.Duration, b.N)
			b.ResetTimer()
			for i := range b.N {
				began := time.Now()
				if _, err := c.RequestMsg(messages[i%len(messages)], time.Minute); err != nil {
					b.Fatal(err)
				}
				took[i] = time.Since(began)
			}
			slices.Sort(took)
			b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-µs")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-µs")
		})
	}
}
