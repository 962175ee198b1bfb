package storage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/natstest"
)

// logOf returns a replica with the given entries on a plain server.
func logOf(t *testing.T, maxPayload int32, entries []entry.Entry) ReadSource {
	t.Helper()
	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true, MaxPayload: maxPayload})
	if err := s.GlobalAccount().AddMapping(jsapi.RawPrefix+">", jsapi.Prefix+">"); err != nil {
		t.Fatal(err)
	}
	conn := natstest.Connect(t, s)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: id.Stream(), Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	l := ReadSource{
		ID: id, Replica: true, MaxMessage: int(maxPayload) + 1<<10,
		API: jsapi.New(jsapi.Config{Conn: conn, System: conn, Standalone: true, Server: func() *server.Server { return nil }}),
		Dial: func(ctx context.Context, name string) (*wire.Conn, error) {
			return wire.Dial(ctx, wire.Config{Name: name, Dial: func(context.Context) (net.Conn, error) { return s.InProcessConn() }})
		},
		End: func(ctx context.Context) (geo.Offset, error) {
			info, err := stream.Info(ctx)
			if err != nil {
				return 0, err
			}
			return geo.Offset(info.State.LastSeq), nil
		},
	}
	write(t, l, entries)
	return l
}

// write stores entries and waits until the log has them.
func write(t *testing.T, l ReadSource, entries []entry.Entry) {
	t.Helper()
	conn, err := l.Dial(t.Context(), "writer")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range entries {
		subject, header, body := entries[i].Stored(nil)
		if err := conn.Publish(string(subject), "", header, body); err != nil {
			t.Fatal(err)
		}
	}
	for end := geo.Offset(0); len(entries) > 0 && end < entries[len(entries)-1].Offset; {
		if end, err = l.End(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func makeEntries(first, last geo.Offset) (entries []entry.Entry) {
	for o := first; o <= last; o++ {
		entries = append(entries, entry.Entry{Offset: o, Time: int64(o), Subject: []byte("orders.a"), Body: fmt.Append(nil, o)})
	}
	return entries
}

func TestReaderHoldsNoMoreThanItsWindow(t *testing.T) {
	const last = 2000
	entries := makeEntries(1, last)
	for i := range entries {
		entries[i].Body = make([]byte, (i*37)%9000)
	}
	l := logOf(t, 32<<10, entries)
	const window = 512 << 10
	r, err := OpenReader(t.Context(), l, 1, window)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	inFlight := func() (bytes int, full bool) {
		r.mu.Lock()
		defer r.mu.Unlock()
		bytes = r.buffered
		for i := range r.pulls {
			bytes += r.pulls[i].left
		}
		return bytes, bytes+r.quota > window && r.buffered > window/2
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	for next := geo.Offset(1); next <= last; {
		// Simulate a slow caller: wait until the window is full.
		if next == 1 {
			for full := false; !full; _, full = inFlight() {
				select {
				case <-ctx.Done():
					t.Fatal("the window is never full")
				case <-time.After(time.Millisecond):
				}
			}
		}
		got, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i := range got {
			if got[i].Offset != next {
				t.Fatalf("offset %d, want %d", got[i].Offset, next)
			}
			next++
		}
		if n, _ := inFlight(); n > window {
			t.Fatalf("%d bytes are in flight in a window of %d", n, window)
		}
	}
}

func TestReaderDeliversMessageLargerThanWindow(t *testing.T) {
	entries := makeEntries(1, 20)
	for i := range entries {
		entries[i].Body = make([]byte, 700<<10)
	}
	r, err := OpenReader(t.Context(), logOf(t, 1<<20, entries), 1, 1000)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	r.mu.Lock()
	r.quota = 10_000 // as if the server's limit had been lower
	r.mu.Unlock()
	for next := geo.Offset(1); next <= 20; {
		got, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		next += geo.Offset(len(got))
	}
}

func TestReaderEndsWhenItsConsumerIsGone(t *testing.T) {
	l := logOf(t, 1<<20, makeEntries(1, 10))
	r, err := OpenReader(t.Context(), l, 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	seen := 0
	for seen < 10 {
		got, err := r.Next(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		seen += len(got)
	}
	if err := l.API.Call(t.Context(), "CONSUMER.DELETE."+l.ID.Stream()+"."+r.consumer, nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Next(t.Context()); !errors.Is(err, ErrReader) {
		t.Fatalf("got %v", err)
	}
}

// In a cluster, the Reader's broker may learn late of a consumer that another broker leads.
func TestReaderRetriesOnNoResponders(t *testing.T) {
	l := logOf(t, 1<<20, nil)
	r, err := OpenReader(t.Context(), l, 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for i := range r.pulls {
		r.pulls[i].handle(&wire.Msg{Header: []byte("NATS/1.0 503\r\n\r\n")})
	}
	write(t, l, makeEntries(1, 10))
	if got, err := r.Next(t.Context()); err != nil || got[0].Offset != 1 {
		t.Fatalf("got %v, %v", got, err)
	}
}

// openedReader returns a Reader of an empty log.
func openedReader(t *testing.T) *Reader {
	t.Helper()
	r, err := OpenReader(t.Context(), logOf(t, 1<<20, nil), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

func TestReaderDetectsDeliveryGaps(t *testing.T) {
	for name, replies := range map[string][]string{
		"a delivery is lost":   {"$JS.ACK.S.C.1.1.1.5.0", "$JS.ACK.S.C.1.3.3.5.0"},
		"a delivery repeats":   {"$JS.ACK.S.C.1.1.1.5.0", "$JS.ACK.S.C.1.1.1.5.0"},
		"offsets go backwards": {"$JS.ACK.S.C.1.7.1.5.0", "$JS.ACK.S.C.1.6.2.5.0"},
	} {
		t.Run(name, func(t *testing.T) {
			r := openedReader(t)
			for i, reply := range replies {
				e := makeEntries(1, 1)[0]
				_, header, body := e.Stored(nil)
				r.pulls[i].handle(&wire.Msg{Subject: e.Subject, Reply: []byte(reply), Header: header, Body: body})
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			if !errors.Is(r.err, ErrReadGap) {
				t.Fatalf("got %v", r.err)
			}
		})
	}
}

func TestReaderDetectsMissedHeartbeats(t *testing.T) {
	r := openedReader(t)
	for range maxMissed + 2 {
		r.mu.Lock()
		r.lastReceived = r.received
		r.mu.Unlock()
		r.watch()
	}
	if _, err := r.Next(t.Context()); !errors.Is(err, jsapi.ErrSilent) {
		t.Fatalf("got %v", err)
	}
}
