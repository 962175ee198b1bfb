package broker

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/testkit"
)

// wildTopics, and a matching subject for each.
var (
	wildTopics = []geo.Topic{"orders.>", "a.*.b", "x.*.y.>", "plain", "odd.{name}.$x"}
	subjectsOf = []string{"orders.created.1", "a.7.b", "x.1.y.2.3", "plain", "odd.{name}.$x"}
)

func publishes(c *nats.Conn, subject string) error {
	_, err := c.Request(subject, []byte("body"), testkit.RequestTimeout)
	return err
}

// It covers existing connections, all forms of topics, and a wildcard subscriber.
func TestBlockedTopicRejectsPublishes(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	l, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: wildTopics})
	if err != nil {
		t.Fatal(err)
	}
	c, observer := connect(t, b), connect(t, b)
	everything, err := observer.SubscribeSync(">")
	if err = errors.Join(err, observer.Flush()); err != nil {
		t.Fatal(err)
	}
	stored := geo.Offset(0)
	for round := range 3 {
		for _, subject := range subjectsOf {
			if err := publishes(c, subject); err != nil {
				t.Fatalf("round %d, %s while admitted: %v", round, subject, err)
			}
			stored++
		}
		if err := b.Block(wildTopics); err != nil {
			t.Fatal(err)
		}
		for _, subject := range append(subjectsOf, "orders.created.2") {
			if err := publishes(c, subject); !errors.Is(err, nats.ErrNoResponders) {
				t.Fatalf("round %d, %s while blocked: %v", round, subject, err)
			}
		}
		checkReadsWork(t, c)
		if e := extentOf(t, l); e.Last != stored {
			t.Fatalf("round %d: %d are stored, %d were admitted", round, e.Last, stored)
		}
		b.gate.Admit(wildTopics)
		b.gate.Admit(wildTopics)
	}
	if received := bodies(everything); received != int(stored) {
		t.Fatalf("%d messages were received, %d admitted", received, stored)
	}
}

func checkReadsWork(t *testing.T, c *nats.Conn) {
	t.Helper()
	js, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	_, direct := js.GetMsg(orders.Stream(), 1, nats.DirectGet())
	_, get := js.GetMsg(orders.Stream(), 1)
	_, info := js.StreamInfo(orders.Stream())
	if err := errors.Join(direct, get, info); err != nil {
		t.Fatal("reading fails while blocked:", err)
	}
}

// bodies counts the test messages that a subscription has received.
func bodies(s *nats.Subscription) (received int) {
	for m, err := s.NextMsg(time.Second); err == nil; m, err = s.NextMsg(50 * time.Millisecond) {
		if string(m.Data) == "body" && !strings.HasPrefix(m.Subject, nats.InboxPrefix) {
			received++
		}
	}
	return received
}

// A client that could subscribe to the destination of blocked publishes could acknowledge messages that were never
// stored.
func TestClientsCannotAckBlockedPublishes(t *testing.T) {
	cfg := testConfig(t, "us-east")
	cfg.Shut = []geo.Topic{"orders.>"}
	b := openBroker(t, cfg)
	c, errs := plainClient(t, b)
	answer := func(m *nats.Msg) { _ = m.Respond(nil) }
	for _, subject := range []string{"GEOMQ.SHUT.>", "GEOMQ.SHUT.*"} {
		if _, err := c.Subscribe(subject, answer); err != nil {
			t.Fatal(err)
		}
		refused(t, "listening to "+subject, errs)
	}
	for _, subject := range []string{"GEOMQ.>", ">", "*.*.*", "GEOMQ.*.>"} {
		if _, err := c.QueueSubscribe(subject, "q", answer); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, subject := range []string{"orders.created.1", "GEOMQ.SHUT.created.1"} {
		if err := publishes(connect(t, b), subject); !errors.Is(err, nats.ErrNoResponders) {
			t.Errorf("%s: got %v", subject, err)
		}
	}
}

// Clients publish in a loop from before the port opens. Nothing may be stored until Admit, and then every acknowledged
// message must be.
func TestTopicsAreBlockedFromStartup(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	openOrigin(t, b)
	cfg.Listen = b.server().Addr().String()
	cfg.Shut = []geo.Topic{"orders.>"}
	for round := range 3 {
		before := extentOf(t, openOrigin(t, b)).Last
		b.Close()
		var producerPool producerPool
		producerPool.start(cfg.Listen)
		b = openBroker(t, cfg)
		await(t, func() bool { return producerPool.refused.Load() > 200 })
		l, err := b.Lookup(deadline(t), orders)
		if err != nil {
			t.Fatal(err)
		}
		if e := extentOf(t, l); e.Last != before || producerPool.acked.Load() > 0 {
			t.Fatalf("round %d: while blocked, the log grew from %d to %d, %d acks", round, before, e.Last, producerPool.acked.Load())
		}
		b.gate.Admit(cfg.Shut)
		await(t, func() bool { return producerPool.acked.Load() > 200 })
		producerPool.shutdown()
		if e := extentOf(t, l); e.Last < before+geo.Offset(producerPool.acked.Load()) {
			t.Fatalf("%d acks, the log went from %d to %d", producerPool.acked.Load(), before, e.Last)
		}
	}
}

// producerPool is a set of clients that publish as soon as they can connect.
type producerPool struct {
	clients        sync.WaitGroup
	stop           atomic.Bool
	acked, refused atomic.Uint64
}

func (c *producerPool) start(address string) {
	for i := range 4 {
		c.clients.Go(func() { c.publish("nats://"+address, fmt.Sprintf("orders.%d", i)) })
	}
}

func (c *producerPool) shutdown() {
	c.stop.Store(true)
	c.clients.Wait()
}

func (c *producerPool) publish(url, subject string) {
	conn, err := nats.Connect(url, nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1),
		nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0))
	if err != nil {
		return // the counts stay at 0
	}
	defer conn.Close()
	for !c.stop.Load() {
		switch _, err := conn.Request(subject, nil, time.Second); {
		case err == nil:
			c.acked.Add(1)
		case errors.Is(err, nats.ErrNoResponders):
			c.refused.Add(1)
		}
	}
}
