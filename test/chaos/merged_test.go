package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/internal/testkit"
)

// A view that is killed while merging has each key exactly once afterwards. Every third message is published in both
// regions with the same key.
func TestViewSurvivesKillWhileMerging(t *testing.T) {
	t.Parallel()
	const kills = 2
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{
		Regions:   []string{"us-east", "eu-west"},
		Configure: func(c *configs.Config) { c.Logs[0].View = true },
	})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	sent := make(chan string, 100)
	keys := map[string]bool{}
	east, west := producerAt(t, r.All()[0]), producerAt(t, r.All()[1])
	done := make(chan error, 2)
	go func() {
		defer close(sent)
		done <- produceUntil(ctx, func(n int) error {
			ack, err := east.Produce(t.Context(), client.Message{Subject: "orders.east", Body: fmt.Append(nil, n)})
			sent <- ack.MsgID
			return err
		})
	}()
	go func() {
		n := 0
		for id := range sent {
			keys[id] = true
			m := client.Message{Subject: "orders.west", Body: fmt.Append(nil, n)}
			if n++; n%3 == 0 {
				m.Header = map[string][]string{nats.MsgIdHdr: {id}}
			}
			ack, err := west.Produce(t.Context(), m)
			if keys[ack.MsgID] = true; err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	for range kills {
		<-time.After(time.Duration(500+random.IntN(1500)) * time.Millisecond)
		r.Kill(t, "eu-west")
		r.Launch(t, "eu-west")
	}
	r.site(t, "eu-west").awaitReady(t)
	stop()
	for range 2 {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	for _, region := range r.All() {
		checkView(t, region, keys)
	}
}

func producerAt(t *testing.T, region Region) *client.Producer {
	t.Helper()
	p, err := client.NewProducer(t.Context(), client.ProducerConfig{URL: region.NATS, AckTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func produceUntil(ctx context.Context, one func(n int) error) error {
	for n := 0; ctx.Err() == nil; n++ {
		if err := one(n); err != nil {
			return err
		}
		<-time.After(publishDelay)
	}
	return nil
}

// checkView reads a region's view as a plain client, until it has every key.
func checkView(t *testing.T, region Region, keys map[string]bool) {
	t.Helper()
	nc, err := testkit.Connect(region.NATS)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := testkit.JetStream(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	consumer, err := js.OrderedConsumer(ctx, Log+"@all", jetstream.OrderedConsumerConfig{FilterSubjects: []string{Topic}})
	if err != nil {
		t.Fatal(err)
	}
	messages, err := consumer.Messages()
	if err != nil {
		t.Fatal(err)
	}
	defer messages.Stop()
	seen, last := map[string]uint64{}, map[string]uint64{}
	for len(seen) < len(keys) {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			t.Fatalf("the view of %s has %d of %d keys: %v", region.Name, len(seen), len(keys), err)
		}
		meta, err := m.Metadata()
		if err != nil {
			t.Fatal(err)
		}
		id, at := m.Headers().Get("Gq-"+nats.MsgIdHdr), meta.Sequence.Stream
		if seen[id] > 0 || !keys[id] {
			t.Fatalf("the view of %s has key %q at %d, and before at %d; it was sent: %v", region.Name, id, at, seen[id], keys[id])
		}
		seen[id] = at
		from, _, _ := strings.Cut(m.Headers().Get("Merged"), " ")
		var epoch, offset uint64
		stream, place, _ := strings.Cut(from, "=")
		if _, err := fmt.Sscanf(place, "%d:%d", &epoch, &offset); err != nil || offset <= last[stream] {
			t.Fatalf("the view of %s has %q after offset %d of %s", region.Name, from, last[stream], stream)
		}
		last[stream] = offset
	}
	info, err := js.Stream(ctx, Log+"@all")
	if err != nil || info.CachedInfo().State.Msgs != uint64(len(keys)) {
		t.Errorf("the view of %s has %d entries for %d keys, %v", region.Name, info.CachedInfo().State.Msgs, len(keys), err)
	}
	t.Logf("the view of %s has %d keys once", region.Name, len(keys))
}

// After a power cut, a view merges the lost messages again without duplicating the surviving ones.
func TestViewSurvivesPowerCut(t *testing.T) {
	t.Parallel()
	const cuts = 1
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	r := StartRegions(t, Options{
		Regions: []string{"us-east", "eu-west"}, PowerCuts: true,
		Configure: func(c *configs.Config) { c.Logs[0].View = true },
	})
	east, keys := producerAt(t, r.All()[0]), map[string]bool{}
	for cut := range cuts {
		until, stop := context.WithTimeout(t.Context(), time.Duration(1+random.IntN(3))*time.Second)
		err := produceUntil(until, func(n int) error {
			ack, err := east.Produce(t.Context(), client.Message{Subject: "orders.east", Body: fmt.Append(nil, cut, n)})
			keys[ack.MsgID] = true
			return err
		})
		stop()
		if err != nil {
			t.Fatal(err)
		}
		r.PowerCut(t, random, "eu-west")
		r.Restart(t, "eu-west")
	}
	ack, err := east.Produce(t.Context(), client.Message{Subject: "orders.east"})
	if keys[ack.MsgID] = true; err != nil {
		t.Fatal(err)
	}
	checkView(t, r.All()[1], keys)
}
