//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/natstest"
)

// us-east migrates a stream with gaps, is killed midway, and cuts over while a publisher continues. Every acknowledged
// message is stored once, at its original offset, in all regions.
func TestSlowStreamMigrationSurvivesKill(t *testing.T) {
	t.Parallel()
	const n = 20_000
	old := startOld(t)
	there := asOps(t, old)
	stream, err := there.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SALES", Subjects: []string{"sales.>"}})
	if err != nil {
		t.Fatal(err)
	}
	for i := range n {
		if _, err := there.PublishAsync("sales.old", []byte(strconv.Itoa(i)), jetstream.WithMsgID(strconv.Itoa(i)), jetstream.WithStallWait(time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	<-there.PublishAsyncComplete()
	if err := stream.Purge(t.Context(), jetstream.WithPurgeSequence(5001)); err != nil {
		t.Fatal(err)
	}

	for seq := uint64(5500); seq < n; seq += 997 {
		if err := stream.DeleteMsg(t.Context(), seq); err != nil {
			t.Fatal(err)
		}

	}
	readHalf(t, there)

	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{Name: "SALES", Topics: []geo.Topic{"sales.>"}})
	}})
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	take := []string{"log", "take", "SALES@us-east", "--from", old.ClientURL(), "--from-user", "ops", "--from-password-file", password}
	first := testkit.Start(t, append(take, "--yes", "--admin", r.admin("us-east"))...)
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error { return r.reaches(ctx, t, "us-east", 5001) })
	r.Kill(t, "us-east")
	first.Wait(t, time.Minute)
	r.Restart(t, "us-east")
	runOperation(t, r, take...)

	publishing := publishSales(t, there, dialTo(t, r.site(t, "us-east").NATS), n)
	began := time.Now()
	output := runOperation(t, r, "log", "take", "SALES", "--cut-over")
	t.Logf("cut over in %v:\n%s", time.Since(began), output)
	if strings.Contains(output+r.Output(t, "us-east"), "secret") {
		t.Error("the password is shown")
	}
	last := publishing.stop(t)
	testkit.Await(t, 30*time.Second, func(ctx context.Context) error { return r.reaches(ctx, t, "eu-west", last) })
	for _, region := range []string{"us-east", "eu-west"} {
		sameSales(t, dialTo(t, r.site(t, region).NATS), stream, publishing)
	}
	verified(t, r)
	here := dialTo(t, r.site(t, "us-east").NATS)
	billing, err := here.Consumer(t.Context(), "SALES@us-east", "billing")
	if err != nil || billing.CachedInfo().AckFloor.Stream != 5099 {
		t.Errorf("billing resumes after %d, %v", billing.CachedInfo().AckFloor.Stream, err)
	}
}

// startOld starts a plain NATS server that requires a password.
func startOld(t *testing.T) *server.Server {
	t.Helper()
	return natstest.Start(t, &server.Options{ServerName: "old", JetStream: true, Username: "ops", Password: "secret"})
}

func asOps(t *testing.T, s *server.Server) jetstream.JetStream {
	return dialTo(t, s.ClientURL(), nats.UserInfo("ops", "secret"))
}

func dialTo(t *testing.T, url string, options ...nats.Option) jetstream.JetStream {
	t.Helper()
	nc, err := testkit.Connect(url, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	return js
}

// readHalf acknowledges 99 messages on the consumer billing.
func readHalf(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	c, err := js.CreateConsumer(t.Context(), "SALES", jetstream.ConsumerConfig{Durable: "billing", AckPolicy: jetstream.AckExplicitPolicy})
	if err != nil {
		t.Fatal(err)
	}
	some, err := c.Fetch(99)
	if err != nil {
		t.Fatal(err)
	}
	for m := range some.Messages() {
		if err := m.DoubleAck(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// reaches returns an error until a region's copy of the log has reached offset.
func (r *Regions) reaches(ctx context.Context, t *testing.T, region string, offset uint64) error {
	out, code := testkit.Run(t, "log", "ls", "--json", "--admin", r.admin(region))
	var all struct{ Logs []api.Log }
	if err := json.Unmarshal([]byte(out), &all); code != 0 && err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	for _, l := range all.Logs {
		if l.Stream == "SALES@us-east" && string(l.Region) == region && uint64(l.Last) >= offset {
			return nil
		}
	}
	return fmt.Errorf("SALES@us-east does not reach %d in %s: %s", offset, region, out)
}

// salesPublisher publishes numbers, and retries each until the old or the new server stores it.
type salesPublisher struct {
	ended atomic.Bool
	done  chan struct{}
	first int
	acked []uint64 // by number from first on
}

func publishSales(t *testing.T, before, after jetstream.JetStream, first int) *salesPublisher {
	p := &salesPublisher{done: make(chan struct{}), first: first}
	ctx := t.Context()
	go func() {
		defer close(p.done)
		for at := before; !p.ended.Load() && ctx.Err() == nil; {
			id := strconv.Itoa(first + len(p.acked))
			limited, cancel := context.WithTimeout(ctx, time.Second)
			ack, err := at.Publish(limited, "sales.new", []byte(id), jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
			cancel()
			if err != nil { // the old stream no longer has the subject, and the log may not be open yet
				at = after
				continue
			}
			p.acked = append(p.acked, ack.Sequence)
		}
	}()
	return p
}

// stop returns the last offset, after some messages have reached the new server.
func (p *salesPublisher) stop(t *testing.T) uint64 {
	t.Helper()
	time.AfterFunc(time.Second/4, func() { p.ended.Store(true) })
	<-p.done
	if len(p.acked) == 0 {
		t.Fatal("nothing was published while the log cut over")
	}
	return p.acked[len(p.acked)-1]
}

// sameSales checks that a region's copy has the stream's messages at the same offsets, followed by each later message
// once.
func sameSales(t *testing.T, js jetstream.JetStream, stream jetstream.Stream, p *salesPublisher) {
	t.Helper()
	want := map[uint64]string{}
	old, err := stream.OrderedConsumer(t.Context(), jetstream.OrderedConsumerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	readSales(t, old, func(seq uint64, body string) { want[seq] = body })
	for i, seq := range p.acked {
		want[seq] = strconv.Itoa(p.first + i)
	}
	c, err := js.OrderedConsumer(t.Context(), "SALES@us-east", jetstream.OrderedConsumerConfig{})
	if err != nil {
		t.Fatal(err)
	}
	there := 0
	readSales(t, c, func(seq uint64, body string) {
		if there++; want[seq] != body {
			t.Errorf("offset %d is %q, and was %q", seq, body, want[seq])
		}
	})
	if there != len(want) {
		t.Errorf("%d messages are there, not %d", there, len(want))
	}
}

func readSales(t *testing.T, c jetstream.Consumer, each func(seq uint64, body string)) {
	t.Helper()
	messages, err := c.Messages()
	if err != nil {
		t.Fatal(err)
	}
	defer messages.Stop()
	for pending := uint64(1); pending > 0; {
		m, err := messages.Next(jetstream.NextMaxWait(30 * time.Second))
		if err != nil {
			t.Fatal(errors.Join(err, errors.New("while the messages of a stream are read")))
		}
		about, err := m.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		each(about.Sequence.Stream, string(m.Data()))
		pending = about.NumPending
	}
}
