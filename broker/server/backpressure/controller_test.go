package backpressure

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/server/private"
	"geomq/internal/sys/membudget"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// newController returns a Controller that samples only when the test says so.
func newController(t *testing.T, budget int64) (c *Controller, connect func(user string) *nats.Conn) {
	must.NoError(t, private.CheckConns())
	s := natstest.Start(t, &server.Options{JetStream: true})
	c = New(Config{Budget: membudget.New(budget), Server: func() *server.Server { return s }, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(c.queues.Close)
	return c, func(user string) *nats.Conn {
		nc, err := nats.Connect(s.ClientURL(), nats.UserInfo(user, ""), nats.NoReconnect())
		must.NoError(t, err)
		t.Cleanup(nc.Close)
		return nc
	}
}

func sample(t *testing.T, c *Controller, now time.Time) {
	t.Helper()
	_, err := c.sample(now)
	must.NoError(t, err)
}

func TestOnlyProducersAreSlowedUntilPeerPressureExpires(t *testing.T) {
	c, connect := newController(t, 512<<20)
	producer, consumer, agent := connect(""), connect(""), connect(access.Agent)
	publish := func(nc *nats.Conn, size int) {
		t.Helper()
		must.NoError(t, nc.Publish("any", make([]byte, size)))
		must.NoError(t, nc.Flush())
		must.NoError(t, nc.Flush()) // the server counts the bytes after the first reply
	}
	now := time.Now()
	c.peers.received.Store("other", &pressure{Publishes: true, at: now})
	sample(t, c, now)
	publish(producer, 2*freeBytes)
	publish(agent, 2*freeBytes)
	for range freeBytes / 2 {
		must.NoError(t, consumer.Publish("any", server.AckAck))
	}
	publish(consumer, 4)
	sample(t, c, now)

	const large = 15 * slowRate // Flush waits for 10 s
	publish(agent, large)
	publish(consumer, large)
	publish(producer, 4)
	must.NoError(t, producer.Publish("any", make([]byte, large)))
	if err := producer.FlushTimeout(300 * time.Millisecond); !errors.Is(err, nats.ErrTimeout) {
		t.Fatalf("the producer was not slowed: %v", err)
	}
	sample(t, c, now.Add(pressureTimeout))
	publish(producer, large)
}

func TestJetStreamConsumerWaitsForMemory(t *testing.T) {
	c, connect := newController(t, 16<<20)
	js, err := connect("").JetStream()
	must.NoError(t, err)
	_, err = js.AddStream(&nats.StreamConfig{Name: "OWN"})
	must.NoError(t, err)
	const messages = 10
	for range messages {
		_, err = js.Publish("OWN", make([]byte, 512<<10))
		must.NoError(t, err)
	}
	sample(t, c, time.Now())
	sub, err := js.SubscribeSync("OWN")
	must.NoError(t, err)

	// No memory is released until the pool runs.
	_, err = sub.NextMsg(time.Minute)
	must.NoError(t, err)
	if _, err := sub.NextMsg(300 * time.Millisecond); !errors.Is(err, nats.ErrTimeout) {
		t.Fatalf("a message was delivered beyond the window: %v", err)
	}
	go c.cfg.Budget.Run(t.Context())
	for range messages - 1 {
		_, err = sub.NextMsg(10 * time.Second)
		must.NoError(t, err)
	}
}

// With TLS, a shard's leader receives publishes on a pipe.
func TestBacklogOfAnInProcessConnectionSlowsProducers(t *testing.T) {
	c, connect := newController(t, 64<<20)
	pipe := must.Get(c.cfg.Server().InProcessConn())(t)
	defer pipe.Close()
	replies := bufio.NewReader(pipe)
	must.Get(replies.ReadString('\n'))(t) // INFO
	must.Get(fmt.Fprintf(pipe, "CONNECT {\"user\": %q, \"verbose\": false}\r\nSUB any 1\r\nPING\r\n", access.Agent))(t)
	must.Get(replies.ReadString('\n'))(t) // PONG, after which nothing is read

	producer := connect("")
	for range c.cfg.Budget.Publishes()>>19 + 2 {
		must.NoError(t, producer.Publish("any", make([]byte, 1<<19)))
	}
	must.NoError(t, producer.Flush())
	if pressed := must.Get(c.sample(time.Now()))(t); !pressed {
		t.Error("the publishes that wait for the pipe were not counted")
	}
}
