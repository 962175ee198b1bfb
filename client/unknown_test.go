package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/natstest"
)

const (
	replyInProcess = `{"error":{"code":409,"err_code":10158,"description":"duplicate message id is in process"}}`
	replyTooLarge  = `{"error":{"code":400,"err_code":10054,"description":"message size exceeds maximum allowed"}}`
)

// scriptedServer starts a NATS server without JetStream that answers the requests to each subject
// with the given replies in order, repeating the last one. An empty reply is not sent.
func scriptedServer(t *testing.T, replies map[string][]string) (url string) {
	t.Helper()
	s := natstest.Start(t, &server.Options{})
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	for subject, script := range replies {
		var requests atomic.Int64
		_, err := nc.Subscribe(subject, func(m *nats.Msg) {
			if reply := script[min(int(requests.Add(1)), len(script))-1]; reply != "" {
				_ = m.Respond([]byte(reply))
			}
		})
		if err = errors.Join(err, nc.Flush()); err != nil {
			t.Fatal(err)
		}
	}
	return s.ClientURL()
}

// droppingServer completes the NATS handshake of every connection and closes it at its first request.
func droppingServer(t *testing.T) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		fmt.Fprint(conn, `INFO {"headers":true,"max_payload":65536}`+"\r\n")
		for lines := bufio.NewScanner(conn); lines.Scan(); {
			switch op, _, _ := strings.Cut(lines.Text(), " "); op {
			case "PING":
				fmt.Fprint(conn, "PONG\r\n")
			case "PUB", "HPUB":
				return
			}
		}
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go serve(conn)
		}
	}()
	return "nats://" + listener.Addr().String()
}

func TestRejectionAfterUnknownOutcomeWrapsErrNoAck(t *testing.T) {
	t.Parallel()
	message := Message{Subject: "orders.created"}
	calls := map[string]func(context.Context, *Producer) error{
		"Produce": func(ctx context.Context, p *Producer) error {
			_, err := p.Produce(ctx, message)
			return err
		},
		"ProduceAll": func(ctx context.Context, p *Producer) error {
			_, err := p.ProduceAll(ctx, []Message{{Subject: "orders.rejected"}, message})
			return err
		},
		"Flush": func(ctx context.Context, p *Producer) error {
			return errors.Join(p.ProduceAsync(ctx, Message{Subject: "orders.rejected"}, nil), p.ProduceAsync(ctx, message, nil), p.Flush(ctx))
		},
	}
	rejecting := func(t *testing.T, first ...string) string {
		return scriptedServer(t, map[string][]string{"orders.created": append(first, replyTooLarge), "orders.rejected": {replyTooLarge}})
	}
	for name, c := range map[string]struct {
		url     func(*testing.T) string
		unknown bool
	}{
		"first attempt":   {func(t *testing.T) string { return rejecting(t) }, false},
		"timeout":         {func(t *testing.T) string { return rejecting(t, "") }, true},
		"id in process":   {func(t *testing.T) string { return rejecting(t, replyInProcess) }, true},
		"lost connection": {func(t *testing.T) string { return droppingServer(t) + "," + rejecting(t) }, true},
	} {
		for method, call := range calls {
			t.Run(name+"/"+method, func(t *testing.T) {
				t.Parallel()
				cfg := ProducerConfig{URL: c.url(t), AckTimeout: deadline, Stay: true}
				if name == "timeout" {
					cfg.AckTimeout = 300 * time.Millisecond
				}
				p, err := NewProducer(t.Context(), cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer p.Close()
				if err := call(t.Context(), p); err == nil || errors.Is(err, ErrNoAck) != c.unknown {
					t.Errorf("error %v; want one that wraps ErrNoAck: %t", err, c.unknown)
				}
			})
		}
	}
}

func TestPublishRetriesTransientConfirmErrors(t *testing.T) {
	t.Parallel()
	url := scriptedServer(t, map[string][]string{
		"orders.created":  {`{"stream":"ORDERS@us-east","seq":1}`},
		"geomq.confirm.*": {`{"error":"too many clients wait"}`, `{"confirmed":true}`},
	})
	if err := Publish(t.Context(), PublishConfig{URL: url, Subject: "orders.created", Confirm: 1}, nil); err != nil {
		t.Error(err)
	}
}

// readers run Work and Follow until the first message, and return nil if one arrived.
var readers = map[string]func(ctx context.Context, url string, options ...nats.Option) error{
	"Work": func(ctx context.Context, url string, options ...nats.Option) error {
		working, stop := context.WithCancel(ctx)
		defer stop()
		err := Work(working, WorkConfig{URL: url, Group: "BILLING", Options: options}, func(context.Context, Received) error { stop(); return nil })
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	},
	"Follow": func(ctx context.Context, url string, options ...nats.Option) error {
		return Follow(ctx, FollowConfig{URL: url, Log: "ORDERS", Max: 1, Options: options}, func(Received) error { return nil })
	},
}

func TestReadersSkipAnAddressThatFailsAfterConnecting(t *testing.T) {
	t.Parallel()
	for name, read := range readers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBroker(t)
			r := b.region()
			r.origin("ORDERS@us-east", "orders.>")
			r.createGroupConsumer("BILLING", "ORDERS@us-east")
			r.publish("orders.created", "x")
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			if err := read(ctx, droppingServer(t)+","+b.url()); err != nil {
				t.Errorf("with a healthy second address: %v", err)
			}
			if err := read(ctx, droppingServer(t)+","+droppingServer(t)); !errors.Is(err, ErrUnreachable) {
				t.Errorf("without a healthy address: %v, want ErrUnreachable", err)
			}
		})
	}
}

// A cluster leaves a stream out of its list while the stream's broker is down, but still knows its name.
func TestUnavailableLogIsNotReportedAsMissing(t *testing.T) {
	t.Parallel()
	for name, read := range readers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := scriptedServer(t, map[string][]string{
				"$JS.API.STREAM.LIST":  {`{"streams":[],"missing":["ORDERS@us-east"]}`},
				"$JS.API.STREAM.NAMES": {`{"total":1,"streams":["ORDERS@us-east"]}`},
			})
			if err := read(t.Context(), url); !errors.Is(err, ErrUnreachable) || errors.Is(err, ErrNoLog) || errors.Is(err, ErrNoGroup) {
				t.Errorf("error %v, want only ErrUnreachable", err)
			}
		})
	}
}

// interceptingDialer calls hook before its connections send a request to subject.
type interceptingDialer struct {
	subject string
	hook    func()
}

func (d interceptingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	return interceptedConn{conn, d}, err
}

type interceptedConn struct {
	net.Conn
	dialer interceptingDialer
}

func (c interceptedConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(c.dialer.subject)) {
		c.dialer.hook()
	}
	return c.Conn.Write(p)
}

func TestLogCreatedDuringDiscoveryIsRead(t *testing.T) {
	t.Parallel()
	for name, read := range readers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBroker(t)
			r := b.region()
			create := sync.OnceFunc(func() {
				r.origin("ORDERS@us-east", "orders.>")
				r.createGroupConsumer("BILLING", "ORDERS@us-east")
				r.publish("orders.created", "x")
			})
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			defer cancel()
			if err := read(ctx, b.url(), nats.SetCustomDialer(interceptingDialer{"$JS.API.STREAM.NAMES", create})); err != nil {
				t.Error(err)
			}
		})
	}
}

// ErrTooLate from Commit promises that the message is never delivered, and from Drop that it is.
func TestErrTooLateNeedsAKnownOutcome(t *testing.T) {
	t.Parallel()
	url := scriptedServer(t, map[string][]string{"later.orders.paid": {`{"error":{"code":400,"description":"the message needs no commit"}}`}})
	p, err := NewProducer(t.Context(), ProducerConfig{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	for name, ack := range map[string]Ack{
		"a message without an acknowledgement": {Subject: "later.orders.paid"},
		"a delayed message":                    {Subject: "later.orders.paid", Stream: "ORDERS-LATER@us-east", Offset: 1},
	} {
		if err := p.Commit(t.Context(), ack); err == nil || errors.Is(err, ErrTooLate) {
			t.Errorf("commit of %s: %v, want another error", name, err)
		}
	}
}
