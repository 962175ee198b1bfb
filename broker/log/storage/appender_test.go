package storage

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/natstest"

	"geomq/internal/testkit/must"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// plainStream is the stream of orders on a plain server. It has only the methods that an Appender uses.
type plainStream struct {
	streams.Stream
	conn *nats.Conn
}

func (s plainStream) ask(ctx context.Context, endpoint string, request any) (*server.StreamInfo, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	answer, err := s.conn.RequestWithContext(ctx, jsapi.Prefix+endpoint+orders.Stream(), body)
	if err != nil {
		return nil, err
	}
	var resp server.JSApiStreamInfoResponse
	if err := json.Unmarshal(answer.Data, &resp); err != nil || resp.Error == nil {
		return resp.StreamInfo, err
	}
	return nil, resp.Error
}

func (s plainStream) Info(ctx context.Context) (*server.StreamInfo, error) {
	return s.ask(ctx, "STREAM.INFO.", nil)
}

func (s plainStream) End(ctx context.Context) (geo.Offset, error) {
	now, err := s.Info(ctx)
	if err != nil {
		return 0, err
	}
	return geo.Offset(now.State.LastSeq), nil
}

func (s plainStream) Change(ctx context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error {
	now, err := s.Info(ctx)
	if err != nil {
		return err
	}
	next, err := edit(now)
	if err == nil {
		_, err = s.ask(ctx, "STREAM.UPDATE.", next)
	}
	return err
}

// targetOf returns an empty replica on a plain server, written over connections.
func targetOf(t *testing.T, maxPayload int32) *AppendTarget {
	t.Helper()
	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true, MaxPayload: maxPayload})
	conn := natstest.Connect(t, s)
	stream := plainStream{conn: conn}
	if _, err := stream.ask(t.Context(), "STREAM.CREATE.", streams.OfReplica(streams.ReplicaConfig{ID: orders}, []byte("secret"))); err != nil {
		t.Fatal(err)
	}
	return &AppendTarget{
		Ingest: &Ingest{
			ID: orders, Replica: true, API: jsapi.New(jsapi.Config{Conn: conn, Standalone: true}), Secret: []byte("secret"), Stream: stream,
		},
		Dial: func(ctx context.Context, name string) (*wire.Conn, error) {
			return wire.Dial(ctx, wire.Config{Name: name, Dial: func(context.Context) (net.Conn, error) { return s.InProcessConn() }})
		},
		Server: func() *server.Server { return nil }, Owner: new(Owner), Standalone: true, MaxMessage: int(maxPayload) + 1<<10,
		Flusher: func() *private.Flusher { return nil }, RemoveFillers: func(context.Context) error { return nil },
	}
}

// openAppender opens an Appender that is closed when the test ends.
func openAppender(t *testing.T, l *AppendTarget, cfg AppenderConfig) *Appender {
	t.Helper()
	a, err := OpenAppender(t.Context(), l, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func entriesToAppend(first, last geo.Offset) (entries []entry.Entry) {
	for o := first; o <= last; o++ {
		entries = append(entries, entry.Entry{Offset: o, Time: int64(o), Subject: []byte("orders.a"), Body: []byte{byte(o)}})
	}
	return entries
}

// awaitEnd waits until the log ends at want.
func awaitEnd(t *testing.T, l *AppendTarget, want geo.Offset) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		end, err := l.End(t.Context())
		if err == nil && end == want {
			return
		}
		if time.Since(began) > must.Bound(10*time.Second) {
			t.Fatalf("the log ends at %d, %v, want %d", end, err, want)
		}
	}
}

// Several nodes write different records to a control log. If one loses the race for an offset, the rest of its batch
// must not follow the entries of the winner.
func TestRejectionEndsBatch(t *testing.T) {
	l := targetOf(t, 1<<20)
	l.Standalone = false
	first := openAppender(t, l, AppenderConfig{})
	if err := first.Append(t.Context(), entriesToAppend(1, 10)); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, l, 10)
	second := openAppender(t, l, AppenderConfig{Last: 10})
	if err := errors.Join(second.Append(t.Context(), entriesToAppend(11, 12)), second.Settle(t.Context())); err != nil {
		t.Fatal(err)
	}
	err := errors.Join(first.Append(t.Context(), entriesToAppend(11, 20)), first.Settle(t.Context()))
	var fenced *jsapi.FencedError
	if !errors.As(err, &fenced) || fenced.Last != 12 || fenced.Offset != 11 {
		t.Fatalf("got %v", err)
	}
	if err := first.conn.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	if end, err := l.ExactEnd(t.Context(), first.ingest); err != nil || end != 12 {
		t.Fatalf("the log ends at %d, %v, want 12", end, err)
	}
}

func TestAppendBlocksWhileWindowIsFull(t *testing.T) {
	l := targetOf(t, 32<<10)
	a := openAppender(t, l, AppenderConfig{Window: 1 << 19})
	peak := 0
	for o := geo.Offset(1); o < 4000; o += 100 {
		entries := entriesToAppend(o, o+99)
		for i := range entries {
			entries[i].Body = make([]byte, 5000)
		}
		if err := a.Append(t.Context(), entries); err != nil {
			t.Fatal(err)
		}
		a.mu.Lock()
		peak = max(peak, a.bytes)
		a.mu.Unlock()
	}
	if err := a.Settle(t.Context()); err != nil {
		t.Fatal(err)
	}
	if peak > a.window || peak == 0 {
		t.Fatalf("%d bytes were in flight in a window of %d", peak, a.window)
	}
}

func TestAppenderTimesOutWithoutAcks(t *testing.T) {
	a := openAppender(t, targetOf(t, 1<<20), AppenderConfig{})
	a.mu.Lock()
	a.batches = append(a.batches, &batch{number: 1, first: 1, last: 1, ended: true})
	a.progress = time.Now().Add(-ackTimeout - time.Second)
	a.mu.Unlock()
	a.watch()
	if err := a.Settle(t.Context()); !errors.Is(err, jsapi.ErrSilent) {
		t.Fatalf("got %v", err)
	}
}

// A stalled link is better than diverging offsets.
func TestUnexpectedAckFailsAppender(t *testing.T) {
	for name, resp := range map[string]response{
		"other sequence":  {Seq: 12, Count: 10},
		"fewer entries":   {Seq: 11, Count: 9},
		"a duplicate":     {Seq: 11, Count: 10, Duplicate: true},
		"missing entries": {Type: "gap"},
	} {
		a := &inFlight{id: orders, batches: []*batch{{number: 1, first: 2, last: 11, ended: true}}}
		a.changed.L = &a.mu
		if _, err := a.check(1, resp); !errors.Is(err, jsapi.ErrRefused) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestRefusalReportsLastOffset(t *testing.T) {
	err := jsapi.Refusal("S", 12, &server.ApiError{Code: 400, ErrCode: jsapi.CodeWrongLast, Description: "wrong last sequence: 5"})
	var fenced *jsapi.FencedError
	if !errors.As(err, &fenced) || fenced.Last != 5 || fenced.Offset != 12 || !errors.Is(err, jsapi.ErrFenced) {
		t.Fatalf("got %v", err)
	}
	if err := jsapi.Refusal("S", 12, &server.ApiError{ErrCode: 10077}); !errors.Is(err, jsapi.ErrRefused) {
		t.Fatalf("got %v", err)
	}
}
