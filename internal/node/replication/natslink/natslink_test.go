package natslink

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/broker/access"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/mirror"
)

// region starts a broker and returns a Dialer for it.
func region(t *testing.T) (*broker.Broker, *Dialer) {
	t.Helper()
	secret := []byte("secret")
	b, err := broker.Open(t.Context(), broker.Config{Name: "us-east-1", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b, &Dialer{Name: "eu-west-1", User: access.Link, Password: func() string { return broker.LinkPassword(secret) },
		Addresses: func(geo.Region) []string { return []string{b.URL()} }}
}

// listen serves every session with serve until the test ends.
func listen(t *testing.T, b *broker.Broker, d *Dialer, serve func(context.Context, mirror.Conn, []byte)) {
	t.Helper()
	l := &Listener{URL: b.URL(), User: d.User, Password: d.Password(), Name: "us-east-1", Serve: serve, Answer: echo, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := l.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// dial opens a session, retrying until a source responds.
func dial(t *testing.T, d *Dialer, hello []byte) (mirror.Conn, []byte) {
	t.Helper()
	for ctx := deadline(t); ; {
		c, err := d.Dial(ctx, "us-east", hello)
		if err != nil {
			t.Fatal(err)
		}
		first, err := c.Receive(ctx)
		if err == nil {
			t.Cleanup(func() { c.Close() })
			return c, first
		}
		c.Close()
		if !errors.Is(err, mirror.ErrNoSource) {
			t.Fatal(err)
		}
	}
}

func deadline(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), testkit.RequestTimeout)
	t.Cleanup(cancel)
	return ctx
}

func TestDialWithoutSourceReturnsErrNoSource(t *testing.T) {
	_, d := region(t)
	c, err := d.Dial(deadline(t), "us-east", []byte("hello"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Receive(deadline(t)); !errors.Is(err, mirror.ErrNoSource) {
		t.Errorf("%v, want ErrNoSource", err)
	}
}

func TestErrorNamesUnknownRegion(t *testing.T) {
	_, d := region(t)
	d.Addresses = func(geo.Region) []string { return nil }
	if _, err := d.Dial(deadline(t), "mars", nil); err == nil || !bytes.Contains([]byte(err.Error()), []byte("mars")) {
		t.Errorf("%v", err)
	}
}

func TestMessagesCrossInOrderBothWays(t *testing.T) {
	b, d := region(t)
	listen(t, b, d, func(ctx context.Context, c mirror.Conn, hello []byte) {
		defer c.Close()
		for data := hello; ; {
			if err := c.Send(ctx, data); err != nil {
				return
			}
			var err error
			if data, err = c.Receive(ctx); err != nil {
				return
			}
		}
	})
	c, first := dial(t, d, []byte("hello"))
	if string(first) != "hello" {
		t.Fatalf("echoed hello = %q", first)
	}
	if trip := c.(mirror.RoundTripper).RoundTrip(); trip <= 0 || trip > time.Second {
		t.Errorf("a round trip of %s", trip)
	}
	large := bytes.Repeat([]byte("x"), 300_000)
	for i := range 200 {
		if err := c.Send(deadline(t), append(large[:1000*i:1000*i], byte(i))); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 200 {
		data, err := c.Receive(deadline(t))
		if err != nil || len(data) != 1000*i+1 || data[1000*i] != byte(i) {
			t.Fatalf("message %d came back with %d bytes: %v", i, len(data), err)
		}
	}
}

func TestSessionEndsWithConnection(t *testing.T) {
	b, d := region(t)
	listen(t, b, d, func(ctx context.Context, c mirror.Conn, hello []byte) {
		_ = c.Send(ctx, hello) // a failure shows as a missing reply
		<-ctx.Done()
		c.Close()
	})
	c, _ := dial(t, d, []byte("hello"))
	url := b.URL()
	b.Close()
	if data, err := c.Receive(deadline(t)); err == nil || !strings.Contains(err.Error(), url) || strings.Contains(err.Error(), "\n") {
		t.Errorf("received %q, %q; want an error of one line that names %s", data, err, url)
	}
}

func TestInvalidReplySubjectsAreRejected(t *testing.T) {
	for subject, want := range map[string]bool{
		"geomq.l.0f3c.k": true, "geomq.l..k": false, "geomq.l.a.b.k": false, "geomq.l.>.k": false,
		"geomq.l.0f3c.s": false, "_INBOX.abc": false, "": false, "geomq.l.*.k": false,
	} {
		if _, ok := session(subject); ok != want {
			t.Errorf("%q opens a session: %t", subject, ok)
		}
	}
}

func TestUnauthenticatedClientCannotOpenSession(t *testing.T) {
	b, d := region(t)
	served := make(chan struct{}, 1)
	listen(t, b, d, func(_ context.Context, c mirror.Conn, _ []byte) {
		c.Close()
		served <- struct{}{}
	})
	nc, err := nats.Connect(b.URL(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	if err := nc.PublishRequest(openSubject, prefix+"x"+toSink, []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if err := nc.Flush(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-served:
		t.Error("a client without credentials opened a session")
	case <-time.After(200 * time.Millisecond):
	}
}

// echo replies with the request.
func echo(_ context.Context, request []byte) []byte {
	return append([]byte("answer to "), request...)
}

func TestQueriesShareOneConnection(t *testing.T) {
	b, d := region(t)
	listen(t, b, d, nil)
	defer d.Close()
	ask := func(request string) error {
		answer, err := d.Ask(deadline(t), "us-east", []byte(request))
		if err == nil && string(answer) != "answer to "+request {
			t.Errorf("%q was answered by %q", request, answer)
		}
		return err
	}
	for errors.Is(ask("anybody there?"), mirror.ErrNoSource) { // until the listener listens
	}
	before := d.queryConn("us-east").nc
	var all sync.WaitGroup
	for i := range 50 {
		all.Go(func() {
			if err := ask(string(rune('a' + i%26))); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if d.queryConn("us-east").nc != before {
		t.Error("the connection was not reused")
	}
}

// A change of regions cancels the queries of links, while a forwarded publish is waiting on the same connection.
func TestCancelledRequestKeepsTheConnection(t *testing.T) {
	b, d := region(t)
	listen(t, b, d, nil)
	defer d.Close()
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		_, err := d.Ask(ctx, "us-east", nil)
		return err
	})
	shared := d.queryConn("us-east").nc
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := d.Ask(cancelled, "us-east", nil); !errors.Is(err, context.Canceled) {
		t.Fatalf("a cancelled request returned %v", err)
	}
	if shared.IsClosed() {
		t.Error("the connection was closed, which fails all other requests in flight")
	}
}

// A request that reaches a stopping listener must get a reply, or go to another node. Otherwise a forwarded publish
// waits for its timeout.
func TestStoppingListenerLosesNoRequest(t *testing.T) {
	b, d := region(t)
	defer d.Close()
	for range 10 {
		l := &Listener{URL: b.URL(), User: d.User, Password: d.Password(), Answer: echo, Log: slog.New(slog.DiscardHandler)}
		l.Put = func(_ context.Context, m *nats.Msg) []byte { return m.Data }
		put := func(ctx context.Context) error {
			_, err := d.Put(ctx, "us-east", &nats.Msg{Subject: "orders"})
			return err
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = l.Run(ctx) }) // the requests below fail with it
		testkit.Await(t, 10*time.Second, put)
		for range 8 {
			running.Go(func() {
				limit := deadline(t)
				var err error
				for err == nil {
					err = put(limit)
					stop()
				}
				if !errors.Is(err, mirror.ErrNoSource) {
					t.Errorf("a request to a stopping listener: %v", err)
				}
			})
		}
		running.Wait()
		stop()
		if t.Failed() {
			return
		}
	}
}

// In a black hole the connection looks alive, so the next request must use a new one.
func TestUnresponsiveRegionIsRedialled(t *testing.T) {
	b, d := region(t)
	if _, err := d.Ask(deadline(t), "us-east", nil); !errors.Is(err, mirror.ErrNoSource) {
		t.Fatalf("no listener: %v", err)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	lead := d.Addresses
	d.Addresses = func(geo.Region) []string { return []string{silent.Addr().String()} }
	short, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := d.Ask(short, "us-east", nil); err == nil {
		t.Fatal("an unresponsive broker returned a reply")
	}
	d.Addresses = lead
	listen(t, b, d, nil)
	for ctx := deadline(t); ; {
		if answer, err := d.Ask(ctx, "us-east", []byte("?")); err == nil {
			if string(answer) != "answer to ?" {
				t.Errorf("answered %q", answer)
			}
			return
		}
		if ctx.Err() != nil {
			t.Fatal("the query was not retried")
		}
	}
}

// Connecting takes longer than a request's timeout. Requests that time out meanwhile must not close the connection.
func TestDialOnSlowPathSurvivesQueryTimeout(t *testing.T) {
	t.Parallel()
	b, d := region(t)
	listen(t, b, d, func(context.Context, mirror.Conn, []byte) {})
	slow := testkit.StartProxy(t, strings.TrimPrefix(b.URL(), "nats://"))
	slow.Delay(100 * time.Millisecond)
	d.Addresses = func(geo.Region) []string { return []string{slow.Addr()} }
	defer d.Close()
	const limit = 400 * time.Millisecond // a round trip takes 200, to connect takes 300
	for overall := deadline(t); ; {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		answer, err := d.Ask(ctx, "us-east", []byte("where"))
		cancel()
		if err == nil {
			if string(answer) != string(echo(ctx, []byte("where"))) {
				t.Errorf("reply = %q", answer)
			}
			return
		}
		if overall.Err() != nil {
			t.Fatal("no request got a reply:", err)
		}
	}
}

// The brokers form no cluster, and the serving one changes. Queries and dials must find it, and a specific node is
// reachable by its name.
func TestOneOfSeveralBrokersAnswersForTheRegion(t *testing.T) {
	master, d := region(t)
	slave, _ := region(t)
	defer d.Close()
	d.Nodes = func(name geo.Region) bool { return name == "us-east-2" }
	d.Addresses = func(name geo.Region) []string {
		if d.Nodes(name) {
			return []string{slave.URL()}
		}
		return []string{slave.URL(), master.URL()}
	}
	listen(t, master, d, func(ctx context.Context, c mirror.Conn, hello []byte) {
		_ = c.Send(ctx, hello) // the test waits for it
		c.Close()
	})
	l := &Listener{URL: slave.URL(), User: d.User, Password: d.Password(), Node: "us-east-2", Log: slog.New(slog.DiscardHandler),
		Answer:   func(context.Context, []byte) []byte { return []byte("the slave") },
		OnNotify: func([]byte) []byte { return []byte("the slave's vote") }}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = l.Run(ctx) }) // a failure shows in the requests
	defer running.Wait()
	defer cancel()
	for range 10 {
		dial(t, d, []byte("hello"))
		if answer, err := d.Ask(deadline(t), "us-east", []byte("?")); err != nil || string(answer) != "answer to ?" {
			t.Fatalf("region reply = %q, %v", answer, err)
		}
	}
	for want, ask := range map[string]func(context.Context, geo.Region, []byte) ([]byte, error){"the slave": d.Ask, "the slave's vote": d.Notify} {
		answer, err := ask(deadline(t), "us-east-2", nil)
		for errors.Is(err, mirror.ErrNoSource) { // until the listener listens
			answer, err = ask(deadline(t), "us-east-2", nil)
		}
		if err != nil || string(answer) != want {
			t.Errorf("node reply = %q, %v", answer, err)
		}
	}
}

// Otherwise a node that starts on an overloaded machine would exit.
func TestListenerRetriesBusyBroker(t *testing.T) {
	t.Parallel()
	b, d := region(t)
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	l := &Listener{URL: "nats://" + busy.Addr().String(), User: d.User, Password: d.Password(), Name: "us-east-1", Answer: echo, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := l.Run(ctx); err != nil {
			t.Error(err)
		}
	})
	defer running.Wait()
	defer cancel()
	silent, err := busy.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := silent.Read(make([]byte, 1)); err == nil { // until the listener times out
		t.Fatal("the client sent data before the server's greeting")
	}
	again, err := busy.Accept()
	if err != nil {
		t.Fatal(err)
	}
	broker, err := net.Dial("tcp", strings.TrimPrefix(b.URL(), "nats://"))
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	go io.Copy(broker, again)
	go io.Copy(again, broker)
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		_, err := d.Ask(ctx, "us-east", []byte("?"))
		return err
	})
}

// A region has one address, such as a load balancer in link.via. It led to a slave when the connection was opened.
func TestQueriesFollowTheMasterBehindOneAddress(t *testing.T) {
	master, d := region(t)
	slave, _ := region(t)
	defer d.Close()
	listen(t, master, d, nil)
	balancer := testkit.StartProxy(t, strings.TrimPrefix(slave.URL(), "nats://"))
	d.Addresses = func(geo.Region) []string { return []string{balancer.Addr()} }
	if _, err := d.Ask(deadline(t), "us-east", nil); !errors.Is(err, mirror.ErrNoSource) {
		t.Fatalf("%v, want ErrNoSource", err)
	}

	balancer.Retarget(strings.TrimPrefix(master.URL(), "nats://"))
	d.queryConn("us-east").dialled = time.Now().Add(-avoidPeriod)
	testkit.Await(t, avoidPeriod, func(ctx context.Context) error {
		_, err := d.Ask(ctx, "us-east", nil)
		return err
	})
}
