package gateway_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/gateway"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// moving is a client of a gateway that has the backends away and home, and that is connected to away.
type moving struct {
	t          *testing.T
	away, home *backendProcess
	remote     gateway.Backend
	gateway    running
	directory  directory
	nc         *nats.Conn
	js         jetstream.JetStream
}

// startMoving starts a client whose first backend is one round trip of rtt away.
func startMoving(t *testing.T, rtt time.Duration) *moving {
	t.Helper()
	m := &moving{t: t, directory: make(directory)}
	m.away, m.home = twoProcesses(t)
	path, err := lab.NewProxy(m.away.address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { path.Close() })
	path.Open(rtt)
	m.remote = m.away.backend("away")
	m.remote.NATS = path.Addr()
	m.gateway = startGateway(t, gateway.Config{Directory: m.directory, Terms: gateway.Options{DeadAfter: 20 * time.Second}})
	m.directory <- []gateway.Entry{{Backend: m.remote}}
	must.Eventually(t, 20*time.Second, func() error { return m.gateway.are(gateway.StateUp, "away") })
	m.nc = connect(t, m.gateway.Addr())
	m.js, err = jetstream.New(m.nc)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// drain drains the backend away, and waits until the client is at home.
func (m *moving) drain() {
	m.t.Helper()
	home := serverOf(connect(m.t, m.home.address))
	m.directory <- []gateway.Entry{{Backend: m.remote, Standing: gateway.Draining}, {Backend: m.home.backend("home")}}
	must.Eventually(m.t, 20*time.Second, func() error {
		if serverOf(m.nc) != home {
			return fmt.Errorf("the client is still away, which is %s", m.gateway.row("away").State)
		}
		return nil
	})
}

// The client always has publishes in flight, to a region 80 ms away.
func TestMovedPublishersLoseNoReply(t *testing.T) {
	t.Parallel()
	m := startMoving(t, 80*time.Millisecond)
	var published atomic.Int64
	var publishers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for w := range 20 {
		publishers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if _, err := m.js.Publish(t.Context(), "orders.created", fmt.Appendf(nil, "%d-%d", w, n)); err != nil {
					t.Errorf("publish %d-%d: %v", w, n, err)
				}
				published.Add(1)
			}
		})
	}
	awaitPublishes := func() {
		before := published.Load()
		must.Eventually(t, 20*time.Second, func() error {
			if published.Load() < before+40 {
				return fmt.Errorf("%d messages were published", published.Load()-before)
			}
			return nil
		})
	}
	awaitPublishes()
	m.drain()
	awaitPublishes()
	stop()
	publishers.Wait()

	away, home := len(bodies(t, m.away)), len(bodies(t, m.home))
	if away == 0 || home == 0 || int64(away+home) != published.Load() {
		t.Errorf("of %d messages, %d are stored away and %d at home", published.Load(), away, home)
	}
	if n := m.nc.Stats().Reconnects; n > 0 {
		t.Errorf("the client has reconnected %d times", n)
	}
}

func TestMovedClientKeepsItsSubscriptions(t *testing.T) {
	t.Parallel()
	m := startMoving(t, 0)
	queued, err := m.nc.QueueSubscribeSync("jobs.*", "workers")
	if err != nil {
		t.Fatal(err)
	}
	m.drain()
	if err := m.nc.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := connect(t, m.home.address).Publish("jobs.1", nil); err != nil {
		t.Fatal(err)
	}
	if _, err := queued.NextMsg(10 * time.Second); err != nil {
		t.Errorf("the queue subscription: %v", err)
	}
	if n := m.nc.Stats().Reconnects; n > 0 {
		t.Errorf("the client has reconnected %d times", n)
	}
}

// These backends are plain NATS servers, which cannot cancel a pull request.
func TestClientReconnectsIfItsConsumerWouldNotNoticeAMove(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*moving) (jetstream.Consumer, error){
		"ordered": func(m *moving) (jetstream.Consumer, error) {
			return m.js.OrderedConsumer(m.t.Context(), "ORDERS", jetstream.OrderedConsumerConfig{})
		},
		"durable": func(m *moving) (jetstream.Consumer, error) {
			return m.js.CreateConsumer(m.t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := startMoving(t, 0)
			consumer, err := create(m)
			if err != nil {
				t.Fatal(err)
			}
			consuming, err := consumer.Consume(func(jetstream.Msg) {})
			if err != nil {
				t.Fatal(err)
			}
			defer consuming.Stop()
			if err := m.nc.Flush(); err != nil {
				t.Fatal(err)
			}
			m.drain()
			if n := m.nc.Stats().Reconnects; n != 1 {
				t.Errorf("the client has reconnected %d times", n)
			}
		})
	}
}

// bodies returns the message bodies in a server's stream.
func bodies(t *testing.T, at *backendProcess) map[string]bool {
	t.Helper()
	js, err := jetstream.New(connect(t, at.address))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "ORDERS")
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for n := range stream.CachedInfo().State.LastSeq {
		m, err := stream.GetMsg(t.Context(), n+1)
		if err != nil {
			t.Fatal(err)
		}
		found[string(m.Data)] = true
	}
	return found
}

// A client that cannot be moved resends its unacknowledged messages after the reconnect, and none of them was stored.
func TestGracefulCloseCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	m := startMoving(t, 80*time.Millisecond)
	if _, err := m.js.OrderedConsumer(t.Context(), "ORDERS", jetstream.OrderedConsumerConfig{}); err != nil {
		t.Fatal(err)
	}
	var publishers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for w := range 20 {
		publishers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				publishUntilAcked(t.Context(), m.js, fmt.Sprintf("%d-%d", w, n))
			}
		})
	}
	m.drain()
	stop()
	publishers.Wait()

	stored, twice := bodies(t, m.away), 0
	for id := range bodies(t, m.home) {
		if stored[id] {
			twice++
		}
	}
	if twice > 0 || len(stored) == 0 || m.nc.Stats().Reconnects == 0 {
		t.Errorf("of %d messages %d are stored twice, after %d reconnects", len(stored), twice, m.nc.Stats().Reconnects)
	}
}

func publishUntilAcked(ctx context.Context, js jetstream.JetStream, id string) {
	for ctx.Err() == nil {
		trying, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := js.Publish(trying, "orders.created", []byte(id), jetstream.WithMsgID(id))
		cancel()
		if err == nil {
			return
		}
	}
}
