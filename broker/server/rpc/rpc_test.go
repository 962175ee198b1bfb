package rpc

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/sys"
)

func connect(t *testing.T) *nats.Conn {
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	conn, err := nats.Connect("", nats.InProcessServer(s), nats.Timeout(time.Minute), nats.CustomInboxPrefix(InboxPrefix))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return conn
}

// Brokers of 0.5.0 expect exactly these bytes.
func TestEncodings(t *testing.T) {
	conn := connect(t)
	if err := Serve(t.Context(), conn, "echo", InOrder, func(m *nats.Msg, body []byte) { Reply(m, body) }); err != nil {
		t.Fatal(err)
	}
	for want, value := range map[string]any{"": nil, "a\nb": []byte("a\nb"), "failed": errors.New("failed"), `{"N":1}`: struct{ N int }{1}} {
		if got, err := Call[[]byte](t.Context(), conn, "echo", value, time.Minute); err != nil || string(got) != want {
			t.Errorf("%#v is sent as %q, want %q; error: %v", value, got, want, err)
		}
	}
}

func TestOnlyValidRequestsOfBrokersAreHandledInOrder(t *testing.T) {
	conn := connect(t)
	var handled []int
	err := errors.Join(
		Serve(t.Context(), conn, "add", InOrder, func(m *nats.Msg, n int) {
			handled = append(handled, n)
			Reply(m, handled)
		}),
		conn.PublishRequest("add", conn.NewInbox(), []byte("1")),
		conn.PublishRequest("add", nats.NewInbox(), []byte("2")),
		conn.Publish("add", []byte("3")),
		conn.PublishRequest("add", conn.NewInbox(), []byte("four")),
	)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Call[[]int](t.Context(), conn, "add", 5, time.Minute); !slices.Equal(got, []int{1, 5}) {
		t.Errorf("handled %v, want 1 and 5; error: %v", got, err)
	}
}

func TestServeLimitsConcurrencyAndEndsWithItsContext(t *testing.T) {
	conn := connect(t)
	serving, stop := context.WithCancel(t.Context())
	defer stop()
	release := make(chan struct{})
	err := Serve(serving, conn, "work", 2, func(m *nats.Msg, blocks bool) {
		if blocks {
			<-release
		}
		Reply(m, nil)
	})
	for range 2 {
		err = errors.Join(err, conn.PublishRequest("work", conn.NewInbox(), []byte("true")))
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	call := func() error {
		_, err := Call[[]byte](ctx, conn, "work", false, 50*time.Millisecond)
		return err
	}
	if err := call(); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a request beyond the limit returned %v, want a timeout", err)
	}
	close(release)
	if !sys.Poll(ctx, time.Millisecond, func() bool { return call() == nil }) {
		t.Fatal("no request is served after the others have ended")
	}
	stop()
	if !sys.Poll(ctx, time.Millisecond, func() bool { return errors.Is(call(), ErrNoResponder) }) {
		t.Error("Call does not return ErrNoResponder after Serve has ended")
	}
}
