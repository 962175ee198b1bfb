package publish

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/wire"
	"geomq/geo/batch"
	"geomq/internal/testkit/must"
)

// inFlight is the number of unacknowledged messages of a pipelining producer.
const inFlight = 4000

// events returns the lines of the optionally gzipped file that GEOMQ_EVENTS names, or generated events.
func events(b *testing.B) [][]byte {
	path := os.Getenv("GEOMQ_EVENTS")
	if path == "" {
		all := make([][]byte, 10_000)
		for i := range all {
			all[i] = fmt.Appendf(nil, `{"page":%d,"user":"%x","comment":%q}`, i, rand.Uint64(), strings.Repeat("edited ", rand.N(100)))
		}
		return all
	}
	text := must.Get(os.ReadFile(path))(b)
	if unzipped, err := gzip.NewReader(bytes.NewReader(text)); err == nil {
		text = must.Get(io.ReadAll(unzipped))(b)
	}
	return bytes.Split(bytes.TrimSpace(text), []byte("\n"))
}

func reportRate(b *testing.B, messages int) {
	b.ReportMetric(float64(messages)/b.Elapsed().Seconds(), "msgs/s")
}

// BenchmarkIngester measures the decisions and the replies, without the shard's loop.
func BenchmarkIngester(b *testing.B) {
	bodies := events(b)
	for _, withIDs := range []bool{false, true} {
		b.Run(fmt.Sprint("ids=", withIDs), func(b *testing.B) {
			s := newDiskShard(b)
			s.create(orders, logPart)
			sender := new(discard)
			in := NewIngester(s.w, sender, Config{})
			in.SetPart(partOf(orders))
			m := &wire.Msg{Subject: []byte("orders.created"), Reply: []byte("_INBOX.0123456789abcdefghijkl.012345")}
			b.ReportAllocs()
			for i := 1; b.Loop(); i++ {
				m.Body = bodies[i%len(bodies)]
				if withIDs {
					m.Header = strconv.AppendInt(append(m.Header[:0], "NATS/1.0\r\nNats-Msg-Id: "...), int64(i), 10)
					m.Header = append(m.Header, "\r\n\r\n"...)
				}
				in.Publish(orders, m, time.Now())
				if i%inFlight == 0 {
					b.StopTimer()
					s.commit()
					b.StartTimer()
					in.Flush()
				}
			}
		})
	}
}

// BenchmarkServer measures nats.go over TCP, the embedded server and a shard with fsync, all in one process.
func BenchmarkServer(b *testing.B) {
	bodies := events(b)
	start := func(b *testing.B) *deployment {
		d := newDeployment(b, newDiskShard(b))
		d.shard.run()
		return d
	}
	wantStored := func(d *deployment, count int) {
		if stored := int(d.shard.last(orders)); stored != count {
			d.t.Fatalf("stored %d of %d messages", stored, count)
		}
	}
	for _, withIDs := range []bool{false, true} {
		b.Run(fmt.Sprint("pipelined/ids=", withIDs), func(b *testing.B) {
			d := start(b)
			b.ResetTimer()
			for i := range b.N {
				m := &nats.Msg{Subject: "orders.created", Data: bodies[i%len(bodies)]}
				if withIDs {
					m.Header = nats.Header{nats.MsgIdHdr: {strconv.Itoa(i)}}
				}
				if _, err := d.js.PublishMsgAsync(m, jetstream.WithStallWait(time.Minute)); err != nil {
					b.Fatal(err)
				}
			}
			<-d.js.PublishAsyncComplete()
			reportRate(b, b.N)
			wantStored(d, b.N)
		})
	}
	b.Run("synchronous", func(b *testing.B) {
		d := start(b)
		for i := 0; b.Loop(); i++ {
			must.Get(d.js.Publish(b.Context(), "orders.created", bodies[i%len(bodies)]))(b)
		}
		reportRate(b, b.N)
	})
	b.Run("batches of 100", func(b *testing.B) {
		d := start(b)
		d.runSplitter()
		messages := make([]batch.Message, 100)
		pending := make(chan struct{}, inFlight/len(messages))
		must.Get(d.nc.Subscribe("inbox", func(*nats.Msg) { <-pending }))(b)
		var request []byte
		subject := []byte("orders.created")
		b.ResetTimer()
		for i := range b.N {
			for j := range messages {
				messages[j] = batch.Message{Subject: subject, Body: bodies[(i*len(messages)+j)%len(bodies)]}
			}
			request = batch.AppendMessages(request[:0], messages)
			pending <- struct{}{}
			must.NoError(b, d.nc.PublishRequest(batch.Subject, "inbox", request))
		}
		for range cap(pending) {
			pending <- struct{}{}
		}
		reportRate(b, b.N*len(messages))
		wantStored(d, b.N*len(messages))
	})
}
