package private

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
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

func makeEntries(first, last geo.Offset) (entries []entry.Entry) {
	for o := first; o <= last; o++ {
		entries = append(entries, entry.Entry{Offset: o, Kept: int64(o), Subject: []byte("events.a"), Body: fmt.Append(nil, o)})
	}
	return entries
}

func storeOf(t *testing.T, s *server.Server) server.StreamStore {
	t.Helper()
	store, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatalf("%v: update stream.go and message.go", err)
	}
	return store
}

func writerOf(t *testing.T, s *server.Server) *Writer {
	t.Helper()
	w, err := WriterOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatalf("%v: update writer.go", err)
	}
	if err := w.EnableBatching(100); err != nil {
		t.Fatalf("%v: update blockwriter.go", err)
	}
	return w
}

// TestServerStoreLayout fails if a new nats-server version changes how stores are found or messages are passed. Logs
// would then be read and written over connections, at twice the CPU cost.
func TestServerStoreLayout(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	store, w := storeOf(t, s), writerOf(t, s)
	if _, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, "MISSING"); err == nil {
		t.Error("there is a store of a stream that doesn't exist")
	}
	if err := w.Write(unchanged{}, makeEntries(1, 10)); err != nil {
		t.Errorf("%v: update writer.go and blockwriter.go", err)
	}
	found, err := StreamOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatal(err)
	}
	if done, err := found.Skip(geo.Range{First: 11, Last: 1000}); !done || err != nil {
		t.Errorf("%t, %v: update skip.go", done, err)
	}
	ack, err := js.PublishMsg(t.Context(), &nats.Msg{Subject: "events.b", Header: nats.Header{"A": {"b"}}, Data: []byte("body")})
	if err != nil || ack.Sequence != 1001 {
		t.Fatalf("the message after the write and the skip got %+v, %v", ack, err)
	}
	if info := StoreInfo(store); info == nil || info.Config.Name != stream || info.State.LastSeq != 1001 || info.State.Msgs != 11 {
		t.Errorf("the stream looks like %+v: update stream.go", info)
	}
	if cfg, err := found.Config(); err != nil || cfg.Name != stream {
		t.Errorf("the stream's configuration is %+v, %v: update stream.go", cfg, err)
	}
	if names, err := Names(s, server.DEFAULT_GLOBAL_ACCOUNT); err != nil || len(names) != 1 || names[0] != stream {
		t.Errorf("the streams are %q, %v: update stream.go", names, err)
	}
	if raft, err := found.Raft(); err != nil || raft != nil {
		t.Errorf("a single copy has the Raft group %v, %v: update stream.go", raft, err)
	}
	var loaded server.StoreMsg
	if _, err := store.LoadMsg(1001, &loaded); err != nil {
		t.Fatal(err)
	}
	m := AsMessage(&loaded)
	if m.Subject != "events.b" || string(m.Header) != "NATS/1.0\r\nA: b\r\n\r\n" || string(m.Body) != "body" || m.Sequence != 1001 || time.Since(time.Unix(0, m.Time)) > time.Minute {
		t.Errorf("the last message is %+v: update message.go", m)
	}
	p, err := PolicyOf(store)
	if err != nil || !p.Always() || !p.OnWrite.Load() {
		t.Fatalf("%+v, %v: update policy.go", p, err)
	}
	if f := FlusherOf(store); f == nil || f.OnWrite.Load() || f.Flush(1001) != nil {
		t.Error("the store syncs every message: update flusher.go")
	}
	if p.Relax(); p.Always() {
		t.Error("it waits for the disk")
	}
}

// A producer waits for one batch, not for all messages that are loaded.
func TestLoaderYieldsToWriters(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	store, w := storeOf(t, s), writerOf(t, s)
	if err := w.Write(unchanged{}, makeEntries(1, 2*loadBatch)); err != nil {
		t.Fatal(err)
	}
	l, err := LoaderOf(store)
	if err != nil {
		t.Fatalf("%v: update loader.go", err)
	}
	var loaded server.StoreMsg
	stored := make(chan error, 1)
	for n := range uint64(2 * loadBatch) {
		if l.Load(n+1, &loaded) != nil || AsMessage(&loaded).Sequence != n+1 || string(AsMessage(&loaded).Body) != fmt.Sprint(n+1) {
			t.Fatalf("number %d is %+v", n+1, AsMessage(&loaded))
		}
		if n == 0 {
			go func() {
				_, err := js.Publish(t.Context(), "events.b", nil)
				stored <- err
			}()
			for l.mu.TryRLock() { // until it waits for the lock
				l.mu.RUnlock()
			}
		}
		if n < loadBatch && len(stored) > 0 {
			t.Fatal("a message was stored while the Loader held the lock")
		}
	}
	if err := <-stored; err != nil { // although the Loader has not been released
		t.Fatal(err)
	}
	if l.Release(); !errors.Is(l.Load(1000, &loaded), server.ErrStoreEOF) {
		t.Error("Load does not report the end of the store")
	}
	l.Release()
	if _, err := js.Publish(t.Context(), "events.b", nil); err != nil {
		t.Error(err)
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

// If this fails, retries of restored entries are stored twice. Update ids.go.
func TestServerMessageIDLayout(t *testing.T) {
	s, js := startServer(t, t.TempDir())
	if _, err := js.Publish(t.Context(), "events.b", nil, jetstream.WithMsgID("own")); err != nil {
		t.Fatal(err)
	}
	found, err := StreamOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixNano()
	if err := found.Remember([]ID{{"recalled", 7, now}, {"own", 8, now}}); err != nil {
		t.Fatal(err)
	}
	for id, offset := range map[string]uint64{"recalled": 7, "own": 1} {
		if ack, err := js.Publish(t.Context(), "events.b", nil, jetstream.WithMsgID(id)); err != nil || !ack.Duplicate || ack.Sequence != offset {
			t.Errorf("%s is acknowledged as %+v, %v", id, ack, err)
		}
	}
}

// A restarted broker loads its copies before it attaches them to their Raft groups. A direct write in between would reach
// only this copy, which would then skip the entry that the group commits at the same offset.
func TestCopyWithoutItsRaftGroupRefusesDirectWrites(t *testing.T) {
	s, _ := startServer(t, t.TempDir())
	found, err := StreamOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatal(err)
	}
	earlier, err := WriterOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	if err != nil {
		t.Fatal(err)
	}
	var cfg *server.StreamConfig
	if err := fieldPtr(found.at.Elem(), "cfg", &cfg); err != nil {
		t.Fatal(err)
	}
	lockOf(found.at).Lock()
	cfg.Replicas = 3
	lockOf(found.at).Unlock()

	if _, err := WriterOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream); !errors.Is(err, ErrNotLeader) {
		t.Errorf("opening a Writer returned %v, want %v", err, ErrNotLeader)
	}
	if err := earlier.Write(unchanged{}, makeEntries(1, 1)); err == nil {
		t.Error("an earlier Writer has stored an entry")
	}
	next := earlier.End() + 1
	if done, err := found.Skip(geo.Range{First: next, Last: 10}); done || err != nil {
		t.Errorf("Skip returned %t and %v, want that it does nothing", done, err)
	}
	if end := earlier.End(); end != 0 {
		t.Errorf("the copy ends at %d, want it empty", end)
	}
}
