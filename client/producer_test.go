package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"

	"geomq/internal/testkit/must"
)

// twoRegions are us-east and eu-west, each with its own log.
func twoRegions(t *testing.T) (home, away *testBroker) {
	home, away = newBroker(t), newBroker(t)
	home.region().origin(east.Stream(), "orders.>")
	away.region().origin(west.Stream(), "orders.>")
	return home, away
}

func producer(t *testing.T, cfg ProducerConfig) *Producer {
	t.Helper()
	p, err := NewProducer(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// The producer returns to the first region when the second one fails too.
func TestProducerFailsOver(t *testing.T) {
	home, away := twoRegions(t)
	p := producer(t, ProducerConfig{URL: home.url() + ", " + away.url()})
	last := map[string]geo.Offset{}
	for n := range 30 {
		switch n {
		case 10:
			home.stop()
		case 20:
			home.start()
			away.stop()
		}
		ack, err := p.Produce(t.Context(), Message{Subject: "orders.x", Body: fmt.Append(nil, n)})
		if err != nil {
			t.Fatal(err)
		}
		if ack.Offset != last[ack.Stream]+1 || (ack.Stream == west.Stream()) != (n >= 10 && n < 20) {
			t.Errorf("message %d: %+v", n, ack)
		}
		last[ack.Stream] = ack.Offset
	}
	away.start()
}

// ackDroppingConn breaks when the reply to a certain message arrives.
type ackDroppingConn struct {
	net.Conn
	trigger []byte
	sent    *atomic.Bool
}

func (d *ackDroppingConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, d.trigger) {
		d.sent.Store(true)
	}
	return d.Conn.Write(b)
}

func (d *ackDroppingConn) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	if d.sent.Load() {
		d.Conn.Close()
		return 0, io.EOF
	}
	return n, err
}

type ackDroppingDialer struct{ port, trigger string }

func (d ackDroppingDialer) Dial(network, address string) (net.Conn, error) {
	c, err := net.Dial(network, address)
	if _, port, _ := net.SplitHostPort(address); err != nil || port != d.port {
		return c, err
	}
	return &ackDroppingConn{c, []byte(d.trigger), new(atomic.Bool)}, nil
}

// The message is stored in both regions under one key, and a consumer of both receives it once.
func TestLostAcknowledgementIsDeduplicated(t *testing.T) {
	home, away := twoRegions(t)
	dialer := ackDroppingDialer{port: fmt.Sprint(home.port), trigger: "pay 12"}
	p := producer(t, ProducerConfig{
		URL: home.url() + "," + away.url(), Options: []nats.Option{nats.SetCustomDialer(dialer)},
	})
	ack, err := p.Produce(t.Context(), Message{Subject: "orders.x", Body: []byte("pay 12")})
	if err != nil || ack.Stream != west.Stream() || ack.Offset != 1 {
		t.Fatalf("%+v, %v", ack, err)
	}
	first := follow(t, FollowConfig{URL: home.url(), Log: "ORDERS", Max: 1})["us-east"][0]
	if first.MsgID != ack.MsgID || string(first.Body) != "pay 12" {
		t.Fatalf("the first region has %+v, want the same as %+v", first, ack)
	}
	replica := away.region()
	replica.replica(east)
	replica.apply(east, replicaEntry(1, first.MsgID, first.Time))
	replica.publish("orders.x", "the next")
	got := follow(t, FollowConfig{URL: away.url(), Log: "ORDERS", Max: 2, Once: true})
	if len(got["us-east"])+len(got["eu-west"]) != 2 || string(got["eu-west"][len(got["eu-west"])-1].Body) != "the next" {
		t.Errorf("a consumer got %+v", got)
	}
}

func second[T any](_ T, err error) error { return err }

// deadlineBetweenRetries expires, in fake time, while no attempt is in flight. Otherwise the outcome would be unknown.
const deadlineBetweenRetries = 5*reconnectDelay + reconnectDelay/2

func TestProduceWithoutALog(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		p := producer(t, ProducerConfig{URL: "nats://127.0.0.1:1", Options: []nats.Option{nats.SetCustomDialer(newStallableRegions(t, "ORDERS@us-east"))}})
		ctx, cancel := context.WithTimeout(t.Context(), deadlineBetweenRetries)
		defer cancel()
		if _, err := p.Produce(ctx, Message{Subject: "invoices.x"}); !errors.Is(err, ErrNoLog) || errors.Is(err, ErrNoAck) {
			t.Error(err)
		}
	})
}

func TestProducerPermanentErrors(t *testing.T) {
	t.Parallel()
	home, _ := twoRegions(t)
	p := producer(t, ProducerConfig{URL: home.url()})
	for name, c := range map[string]struct {
		message Message
		want    error
	}{
		"a wildcard": {Message{Subject: "orders.*"}, ErrSubject},
		"too large":  {Message{Subject: "orders.x", Body: make([]byte, 2<<20)}, nats.ErrMaxPayload},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), must.Bound(time.Second))
		defer cancel()
		if _, err := p.Produce(ctx, c.message); !errors.Is(err, c.want) || errors.Is(err, ErrNoAck) {
			t.Errorf("%s: %v", name, err)
		}
	}
	started := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"a roll-up":        {second(p.Produce(ctx, Message{Subject: "orders.x", Header: map[string][]string{"Nats-Rollup": {"all"}}})), "rollup not permitted"},
		"a line break":     {second(p.Produce(ctx, Message{Subject: "orders.x", Header: map[string][]string{"Note": {"a\nb"}}})), "the value of Note contains a line break"},
		"no message's Ack": {second(p.Confirm(ctx, Ack{}, 1)), "not confirmed by other regions: the Ack is empty"},
		"no group":         {Work(ctx, WorkConfig{URL: home.url()}, nil), `no consumer group can be named ""`},
		"a blank group":    {Work(ctx, WorkConfig{URL: home.url(), Group: " "}, nil), `no consumer group can be named " "`},
	} {
		if c.err == nil || !strings.Contains(c.err.Error(), c.want) {
			t.Errorf("%s: %v", name, c.err)
		}
	}
	if took := time.Since(started); took > deadline/2 {
		t.Errorf("the permanent errors took %v", took)
	}
	if err := Publish(ctx, PublishConfig{URL: home.url(), Subject: "orders.x"}, nil); err != nil {
		t.Errorf("with a nil callback: %v", err)
	}
	home.stop()
	defer home.start()
	if _, err := NewProducer(t.Context(), ProducerConfig{URL: home.url()}); !errors.Is(err, ErrUnreachable) {
		t.Errorf("with the broker down: %v", err)
	}
	p.Close()
	p.Close()
	if _, err := p.Produce(t.Context(), Message{Subject: "orders.x"}); !errors.Is(err, ErrClosed) {
		t.Errorf("closed: %v", err)
	}
}
