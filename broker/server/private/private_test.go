package private

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/natstest"
)

const stream = "EVENTS"

// startServer starts a server with its store in dir and a stream for "events.>".
func startServer(t *testing.T, dir string) (*server.Server, jetstream.JetStream) {
	t.Helper()
	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true, StoreDir: dir, SyncAlways: true})
	conn := natstest.Connect(t, s)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := js.CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: stream, Subjects: []string{"events.>"}}); err != nil {
		t.Fatal(err)
	}
	return s, js
}

func storeOf(t *testing.T, s *server.Server) server.StreamStore {
	t.Helper()
	store, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatalf("%v: update stream.go and message.go", err)
	}
	return store
}

// TestServerStoreLayout fails if a new nats-server version changes how stores are found or messages are passed.
func TestServerStoreLayout(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	store := storeOf(t, s)
	if _, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, "MISSING"); err == nil {
		t.Error("there is a store of a stream that doesn't exist")
	}
	ack, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "events.b", Header: nats.Header{"A": {"b"}}, Data: []byte("body")})
	if err != nil || ack.Sequence != 1 {
		t.Fatalf("the message got %+v, %v", ack, err)
	}
	if info := StoreInfo(store); info == nil || info.Config.Name != stream || info.State.LastSeq != 1 || info.State.Msgs != 1 {
		t.Errorf("the stream looks like %+v: update stream.go", info)
	}
	var loaded server.StoreMsg
	if _, err := store.LoadMsg(1, &loaded); err != nil {
		t.Fatal(err)
	}
	m := AsMessage(&loaded)
	if m.Subject != "events.b" || string(m.Header) != "NATS/1.0\r\nA: b\r\n\r\n" || string(m.Body) != "body" || m.Sequence != 1 || time.Since(time.Unix(0, m.Time)) > time.Minute {
		t.Errorf("the last message is %+v: update message.go", m)
	}
}

// Without it, clients would time out on a closed queue.
func TestServerSublistLayout(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	l, err := ListenersOf(s.GlobalAccount())
	if err != nil || l.all == nil {
		t.Fatalf("%+v, %v: update listeners.go", l, err)
	}
	if _, err := js.Conn().SubscribeSync("geomq.subscribed.*"); err != nil || js.Conn().Flush() != nil {
		t.Fatal(err)
	}
	if !l.At([]byte("geomq.subscribed.a"), "geomq.subscribed.") || l.At([]byte("geomq.subscribed.a"), "geomq.other.") || l.At([]byte("geomq.unheard"), "geomq.") {
		t.Error("At reports the wrong subscribers")
	}
}
