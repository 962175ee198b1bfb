package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/client"
	"geomq/internal/testkit"
)

// produceAsync is like produce, but publishes asynchronously in bursts. Every tenth message has a key; the others share
// one order.
func (s *producerApp) produceAsync(ctx context.Context, url string, quit <-chan struct{}) error {
	p, err := client.NewProducer(ctx, client.ProducerConfig{URL: url, AckTimeout: 2 * time.Second})
	if err != nil {
		return err
	}
	defer p.Close()
	var failed error // belongs to the callbacks until Flush
	for n := 0; ; n++ {
		if n%20 == 0 {
			select {
			case <-quit:
				if err := p.Flush(ctx); err != nil {
					return err
				}
				return failed
			case <-time.After(10 * time.Millisecond):
			}
		}
		m := client.Message{Subject: "orders.created", Body: fmt.Appendf(nil, "all %d", n)}
		if n%10 == 0 {
			key := s.name
			m.Key, m.Body = &key, fmt.Appendf(nil, "%s %d", key, n)
		}
		err := p.ProduceAsync(ctx, m, func(ack client.Ack, err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil {
				failed = fmt.Errorf("message %d: %w", n, err)
				return
			}
			s.acked[ack.MsgID] = true
			if !strings.HasSuffix(ack.Stream, "@"+s.name) {
				s.away++
			}
		})
		if err != nil {
			return err
		}
	}
}

// A region is killed and restarted with messages in flight. A consumer in another region receives each message once, in
// order per origin.
func TestRegionKilledWithMessagesInFlight(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{})
	regions := r.All()
	s, c := &producerApp{name: "us-east", acked: map[string]bool{}}, &consumerApp{name: "the consumer", seen: map[string]bool{}}
	quit, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- s.produceAsync(t.Context(), regions[0].NATS+","+regions[1].NATS, quit) }()
	go func() {
		if err := c.consume(t.Context(), regions[2].NATS); t.Context().Err() == nil {
			t.Errorf("%s has ended: %v", c.name, err)
		}
	}()
	atLeast := func(made, away int) {
		t.Helper()
		testkit.Await(t, time.Minute, func(context.Context) error {
			if m, a := s.count(); m < made || a < away {
				return fmt.Errorf("%d messages published, %d of them in other regions", m, a)
			}
			return nil
		})
	}
	atLeast(2000, 0)
	r.Kill(t, "us-east")
	atLeast(0, 2000)
	r.Restart(t, "us-east")
	made, _ := s.count()
	atLeast(made+2000, 0)
	close(quit)
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(context.Context) error { return c.has([]*producerApp{s}) })
	if len(c.wrong) > 0 {
		t.Errorf("I3: %d messages arrived twice or out of order, first %s", len(c.wrong), c.wrong[0])
	}
}
