package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// producerApp is a Go application that keeps publishing through a region failure.
type producerApp struct {
	name  string
	mu    sync.Mutex
	acked map[string]bool // acknowledged message IDs
	away  int             // messages stored by another region
}

// produce publishes with four keys in turn until quit is closed. Every second message has an application-defined ID, as
// clients in other languages use.
func (s *producerApp) produce(ctx context.Context, url string, quit <-chan struct{}) error {
	p, err := client.NewProducer(ctx, client.ProducerConfig{URL: url, AckTimeout: 2 * time.Second})
	if err != nil {
		return err
	}
	defer p.Close()
	for n := 0; ; n++ {
		select {
		case <-quit:
			return nil
		case <-time.After(4 * time.Millisecond):
		}
		key := fmt.Sprint(s.name, n%4)
		m := client.Message{Subject: "orders.created", Key: &key, Body: fmt.Appendf(nil, "%s %d", key, n)}
		if n%2 == 1 {
			m.Header = map[string][]string{"Nats-Msg-Id": {fmt.Sprintf("order-%s-%d", s.name, n)}}
		}
		ack, err := p.Produce(ctx, m)
		if err != nil {
			return fmt.Errorf("message %d of %s: %w", n, s.name, err)
		}
		s.mu.Lock()
		s.acked[ack.MsgID] = true
		if !strings.HasSuffix(ack.Stream, "@"+s.name) {
			s.away++
		}
		s.mu.Unlock()
	}
}

func (s *producerApp) count() (acked, away int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.acked), s.away
}

// consumerApp is a Go application that consumes the messages of all regions.
type consumerApp struct {
	name  string
	mu    sync.Mutex
	seen  map[string]bool
	wrong []string
}

// consume records duplicate and out-of-order messages.
func (c *consumerApp) consume(ctx context.Context, url string) error {
	offsets, numbers := map[string]geo.Offset{}, map[string]int{}
	return client.Consume(ctx, client.FollowConfig{URL: url, Log: Log}, func(r client.Received) error {
		var key string
		var n int
		if _, err := fmt.Sscan(string(r.Body), &key, &n); err != nil {
			return err
		}
		line := r.Stream + " " + key
		c.mu.Lock()
		defer c.mu.Unlock()
		if last, began := numbers[line]; c.seen[r.MsgID] || r.Offset <= offsets[r.Stream] || began && n <= last {
			c.wrong = append(c.wrong, fmt.Sprintf("%s %d, message %d of %s, id %s, seen before: %t", r.Stream, r.Offset, n, key, r.MsgID, c.seen[r.MsgID]))
		}
		c.seen[r.MsgID], offsets[r.Stream], numbers[line] = true, r.Offset, n
		return nil
	})
}

func (c *consumerApp) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.seen)
}

// has returns an error unless exactly the published messages were received.
func (c *consumerApp) has(producers []*producerApp) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := 0
	for _, s := range producers {
		s.mu.Lock()
		defer s.mu.Unlock()
		for id := range s.acked {
			if all++; !c.seen[id] {
				return fmt.Errorf("I1: %s has %d messages, and %s of %s is missing", c.name, len(c.seen), id, s.name)
			}
		}
	}
	if len(c.seen) != all {
		return fmt.Errorf("I1: %s has %d messages, but %d were published", c.name, len(c.seen), all)
	}
	return nil
}

// us-east is killed and restarted while applications produce and consume in all regions. Each consumer receives each
// message once, in order per origin and queue.
func TestGoClientsSurviveRegionFailure(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: func(c *configs.Config) {
		c.Logs[0].Queues, c.Logs[0].Key.Token = 2, 3
	}})
	regions := r.All()
	quit := make(chan struct{})
	ended := make(chan error, 2*len(regions))
	var producers []*producerApp
	var consumers []*consumerApp
	for i, at := range regions {
		url := at.NATS + "," + regions[(i+1)%len(regions)].NATS
		s, c := &producerApp{name: at.Name, acked: map[string]bool{}}, &consumerApp{name: "the consumer of " + at.Name, seen: map[string]bool{}}
		producers, consumers = append(producers, s), append(consumers, c)
		go func() { ended <- s.produce(t.Context(), url, quit) }()
		go func() {
			if err := c.consume(t.Context(), url); t.Context().Err() == nil {
				t.Errorf("%s has ended: %v", c.name, err)
			}
		}()
	}
	atLeast := func(what string, count func() int, want int) {
		t.Helper()
		testkit.Await(t, time.Minute, func(context.Context) error {
			if n := count(); n < want {
				return fmt.Errorf("%d messages %s", n, what)
			}
			return nil
		})
	}
	acked := func() int { n, _ := producers[0].count(); return n }
	away := func() int { _, n := producers[0].count(); return n }
	atLeast("were published in us-east", acked, 250)
	r.Kill(t, "us-east")
	atLeast("of us-east were stored in other regions", away, 150)
	atLeast("have reached its consumer", consumers[0].count, consumers[0].count()+150)
	r.Restart(t, "us-east")
	atLeast("were published by the producer of us-east", acked, acked()+150)
	close(quit)
	for range producers {
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range consumers {
		testkit.Await(t, time.Minute, func(context.Context) error { return c.has(producers) })
		if len(c.wrong) > 0 {
			t.Errorf("I3: %s got %d messages twice or out of order, first %s", c.name, len(c.wrong), c.wrong[0])
		}
	}
	t.Logf("%d messages, of which %d failed over to eu-west", len(consumers[0].seen), away())
}

// Confirm reports the holders of a message with healthy links, during a partition, and after the origin is killed.
func TestConfirmReportsHolders(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{})
	regions := r.All()
	p, err := client.NewProducer(t.Context(), client.ProducerConfig{URL: regions[0].NATS + "," + regions[1].NATS})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	publish := func() client.Ack {
		t.Helper()
		ack, err := p.Produce(t.Context(), client.Message{Subject: "orders.created", Body: []byte("x")})
		if err != nil || ack.Stream != stream("us-east") {
			t.Fatalf("%+v, %v", ack, err)
		}
		return ack
	}
	confirmed := func(ack client.Ack, k int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		answer, err := p.Confirm(ctx, ack, k)
		if err != nil || answer.Count() < k {
			t.Fatalf("%+v, %v", answer, err)
		}
		for _, holder := range answer.Holders() {
			for _, at := range regions {
				if at.Name != string(holder) {
					continue
				}
				held, err := connect(t, at).Stream(ctx, ack.Stream)
				if err != nil || held.CachedInfo().State.LastSeq < uint64(ack.Offset) || at.Name == "us-east" {
					t.Errorf("%s is reported to have offset %d: %v", holder, ack.Offset, err)
				}
			}
		}
	}
	confirmed(publish(), 2)
	for _, other := range []string{"eu-west", "ap-south"} {
		r.Cut(t, "us-east", other, CutBlackHole)
	}
	ack := publish()
	short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if answer, err := p.Confirm(short, ack, 1); !errors.Is(err, client.ErrUnconfirmed) || answer.Count() > 0 {
		t.Errorf("confirmed during a partition: %+v, %v", answer, err)
	}
	r.Heal(t, "us-east", "eu-west")
	confirmed(ack, 1)
	r.Heal(t, "us-east", "ap-south")
	if err := p.ConfirmAll(t.Context(), []client.Ack{ack, publish(), publish()}, 2); err != nil {
		t.Error(err)
	}
	confirmed(ack, 2)
	r.Kill(t, "us-east")
	confirmed(ack, 2)
}
